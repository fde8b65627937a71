package apiserver

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// checkOwnImages refuses a job that names the image of another namespace. Nodes enforce that too, also for interpolated
// names, so this only saves the user a failed deployment.
func checkOwnImages(snap *state.Snapshot, job *state.Job) error {
	if snap.Level() < feature.PrivateImages {
		return nil
	}

	if image := images.FirstForeign(snap, job); image != "" {
		next := "build it for this namespace, or import it below " + imageimport.Domain + "/" +
			imageimport.Slug(job.Namespace) + "/; to share an image, import it under another name with " +
			string(api.CapImageWrite)
		return api.NewError(api.CodeForbidden, next,
			"permission denied: job %q of namespace %q uses image %s, which belongs to another namespace", job.ID,
			job.Namespace, image)
	}
	return nil
}

package apiserver

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// admitOwnImages refuses the jobs of a command that name the image of another namespace. Nodes enforce that too, also
// for interpolated names, so this only saves the user a failed deployment.
func admitOwnImages(snap *state.Snapshot, cmd state.Command) error {
	for _, a := range storedJobs(snap, cmd) {
		if err := checkOwnImages(snap, a.Job); err != nil {
			return err
		}
	}
	return nil
}

func checkOwnImages(snap *state.Snapshot, job *state.Job) error {
	if snap.Level() < feature.PrivateImages {
		return nil
	}

	// A job whose image has been removed can still be scaled and changed.
	stored := images.Foreign(snap, snap.Job(job.Namespace, job.ID))
	for _, image := range images.Foreign(snap, job) {
		if slices.Contains(stored, image) {
			continue
		}
		next := "build it for this namespace, or import it below " + imageimport.Domain + "/" +
			imageimport.Slug(job.Namespace) + "/; to share an image, import it under another name with " +
			string(api.CapImageWrite)
		return api.NewError(api.CodeForbidden, next,
			"permission denied: job %q of namespace %q uses image %s, which belongs to another namespace", job.ID,
			job.Namespace, image)
	}
	return nil
}

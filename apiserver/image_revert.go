package apiserver

import (
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageimport"
	"github.com/drover-io/drover/state"
)

// admitRevertedImages refuses to revert to a version whose image has been removed, if no registry can have it either.
func (c *call) admitRevertedImages(snap *state.Snapshot, cmd state.Command) error {
	if name := strings.TrimSuffix(c.rt.Name, ".data"); name != "job.revert" && name != "stack.revert" {
		return nil
	}

	for _, a := range storedJobs(snap, cmd) {
		if name := removedImage(snap, a.Job); name != "" {
			return api.NewError(api.CodeConflict, "choose a newer version, or build and deploy that one again",
				"cannot revert job %s: its image %s has been removed from the cluster", a.Job.ID, name)
		}
	}
	return nil
}

// removedImage returns the name of an image below imageimport.Domain that a job needs and the cluster lacks, or "".
func removedImage(snap *state.Snapshot, job *state.Job) string {
	for _, g := range job.TaskGroups {
		for _, t := range g.Tasks {
			image, _ := t.TaskImage()
			ref, err := state.ParseImage(image)
			if err == nil && imageimport.NamespaceOf(ref.Name) != "" && snap.FindImage(ref) == nil {
				return ref.Name
			}
		}
	}
	return ""
}

package images

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// FirstForeign returns an image of a job that only another namespace can have, or "". For a name below that namespace,
// the result does not reveal whether the image exists. The names that the stored job has do not count, because it may
// keep a build that it could use before images had owners.
func FirstForeign(snap *state.Snapshot, job *state.Job) string {
	known := map[string]bool{}
	if stored := snap.Job(job.Namespace, job.ID); stored != nil {
		for image := range references(stored) {
			ref, _ := state.ParseImage(taskconfig.ImageName(image)) // only valid names are looked up
			known[ref.Name] = ref.Name != ""
		}
	}

	for _, image := range slices.Sorted(maps.Keys(references(job))) {
		ref, err := state.ParseImage(taskconfig.ImageName(image))
		mayBeAvailable := known[ref.Name] || taskconfig.HasRegistry(ref)
		if err != nil || mayBeAvailable || snap.FindImageFor(job.Namespace, ref) != nil {
			continue
		}

		owner := state.ImageSlug(ref.Namespace())
		isBelowOther := owner != "" && owner != state.ImageSlug(job.Namespace)
		if isBelowOther || snap.FindImage(ref) != nil {
			return image
		}
	}
	return ""
}

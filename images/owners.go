package images

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// Foreign returns the images of a job, which may be nil, that only another namespace can have. For a name below that
// namespace, the result does not reveal whether the image exists.
func Foreign(snap *state.Snapshot, job *state.Job) (foreign []string) {
	if job == nil {
		return nil
	}

	for _, image := range slices.Sorted(maps.Keys(references(job))) {
		ref, err := state.ParseImage(taskconfig.ImageName(image))
		if err != nil || taskconfig.HasRegistry(ref) || snap.FindImageFor(job.Namespace, ref) != nil {
			continue
		}

		owner := state.ImageSlug(ref.Namespace())
		isBelowOther := owner != "" && owner != state.ImageSlug(job.Namespace)
		if isBelowOther || snap.FindImage(ref) != nil {
			foreign = append(foreign, image)
		}
	}
	return foreign
}

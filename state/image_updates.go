package state

import "slices"

// Values of UpdateStrategy.NewerImages.
const (
	NewerImagesAuto   = "auto"
	NewerImagesNotify = "notify"
	NewerImagesIgnore = "ignore"
)

// usesImagePolicy reports whether the job, which may be nil, needs feature.NewerImages.
func (j *Job) usesImagePolicy() bool {
	uses := func(g TaskGroup) bool { return g.Update.NewerImages != "" || g.Update.ImageAge != 0 }
	return j != nil && slices.ContainsFunc(j.TaskGroups, uses)
}

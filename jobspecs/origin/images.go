package origin

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// SameImages reports whether a converted job names the tasks and images of the stored one. source may be nil.
func SameImages(j, stored *state.Job, source *state.Submission) bool {
	after := &j.TaskGroups[0]
	before := stored.Group(after.Name)
	same := func(a, b state.Task) bool { return a.Name == b.Name && !namesOtherImage(&a, &b, source) }
	return before != nil && slices.EqualFunc(before.Tasks, after.Tasks, same)
}

// namesOtherImage reports whether a task has another tag than before, or another digest that pinning did not add.
func namesOtherImage(before, after *state.Task, source *state.Submission) bool {
	parse := func(t *state.Task) state.ImageRef {
		image, _ := t.TaskImage()
		ref, _ := state.ParseImage(image) // the driver reports an invalid name
		return ref
	}

	old, ref := parse(before), parse(after)
	image, _ := after.TaskImage()
	isWritten := ref.Digest != "" && source != nil && strings.Contains(source.Source, image)
	return old.Name != ref.Name || (isWritten && old.Digest != ref.Digest)
}

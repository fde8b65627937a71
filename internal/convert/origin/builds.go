package origin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/suggest"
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
	return old.Name != ref.Name || isWritten && old.Digest != ref.Digest
}

// KeepBuilds gives a Job the digests of the stored one, so that a moved tag does not repeat it. Both must have
// SameImages. With mustPin, it removes no digest.
func KeepBuilds(j, stored *state.Job, mustPin bool) (warnings []string) {
	g := &j.TaskGroups[0]
	for i, before := range stored.Group(g.Name).Tasks {
		old, _ := before.TaskImage()
		image, hasImage := g.Tasks[i].TaskImage()
		staysUnpinned := mustPin && !strings.Contains(old, "@")
		if !hasImage || image == old || staysUnpinned {
			continue
		}

		g.Tasks[i].Config["image"] = old
		tag, _, _ := strings.Cut(image, "@")
		warnings = appendNew(warnings, fmt.Sprintf("job %q keeps its build of image %s and does not run again, even "+
			"if other jobs get a newer build; to run it, use %s and apply again", j.ID, tag,
			suggest.Inline("job stop", j.Namespace, j.ID)))
	}
	return warnings
}

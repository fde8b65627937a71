package pinning

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/imageshare"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// PodDigest returns the digest that a task keeps because the template of its pod is unchanged, so that a tag that has
// moved replaces no pod and repeats no Job. The digest is "" if the stored job runs the tag without one.
func PodDigest(snap *state.Snapshot, j *state.Job, task *state.Task) (digest string, keeps bool) {
	stored := snap.Job(j.Namespace, j.ID)
	i := slices.IndexFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		return g.Pod != nil && g.Task(task.Name) == task
	})
	if i < 0 || stored == nil || stored.Stop || j.StartsRuns() {
		return "", false
	}

	g := &j.TaskGroups[i]
	before := stored.Group(g.Name)
	if before == nil || before.Task(task.Name) == nil || !sameTemplate(stored, j, g) {
		return "", false
	}

	_, old := imageOf(before.Task(task.Name))
	_, wanted := imageOf(task)
	if old.Name != wanted.Name {
		return "", false
	}

	// An import is how users supply an image that the pods lack.
	img := snap.Image(old.Digest)
	wasRemoved := img != nil && snap.FindImageFor(j.Namespace, old) == nil && !j.IsBatchPod(g.Name)
	if snap.FindImageFor(j.Namespace, wanted) != nil && (old.Digest == "" || wasRemoved) {
		return "", false
	}
	return old.Digest, true
}

// sameTemplate reports whether a group of j has the template of the stored job, which may not have a pod block yet.
func sameTemplate(stored, j *state.Job, g *state.TaskGroup) bool {
	if before := stored.Group(g.Name); before.Pod != nil {
		return before.Pod.TemplateHash == g.Pod.TemplateHash
	}

	groupOnly := func(j *state.Job) *state.Job {
		return images.WithoutDigests(&state.Job{Meta: j.Meta, TaskGroups: []state.TaskGroup{*j.Group(g.Name)}})
	}
	return state.SameWork(groupOnly(stored), groupOnly(j), g.Name)
}

// keepPodDigest replaces the digest of a resolved tag by PodDigest, and returns a warning if they differ. A request for
// a single task asks for the tag's current build.
func (r *Resolver) keepPodDigest(req *api.JobPinRequest, j *state.Job, pin *api.ImagePin) (warnings []string) {
	g := j.Group(pin.TaskGroup)
	digest, keeps := PodDigest(r.Snapshot, j, g.Task(pin.Task))
	lacksRequired := digest == "" && req.Pin == api.PinRequired
	if !keeps || req.Task != "" || lacksRequired || digest == pin.Digest {
		return nil
	}

	remedy := "change the tag or an annotation of the template"
	if digest != "" && imageshare.AsksForNewest(g, g.Task(pin.Task)) && !state.RunsToEnd(j.Type) {
		remedy = "run " + wording.InlineCommand("job restart", j.Namespace, j.ID)
	}

	pin.Digest = digest
	return []string{fmt.Sprintf("job %q is not updated to the current build of image %s, because its pod template is "+
		"unchanged; to deploy that build, %s", j.ID, pin.Image, remedy)}
}

package pinning

import (
	"cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// KeptDigest returns the digest that a task of j keeps with api.PinKeep, because the stored job has its tag. The digest
// is "" if that job runs the tag without one, since pinning it would restart the task.
//
// Earlier versions count too, so that undoing a change of a tag returns to the build that has worked. Those that have
// failed do not, because their tag may have been fixed since.
func KeptDigest(snap *state.Snapshot, j *state.Job, task *state.Task) (digest string, keeps bool) {
	stored := snap.Job(j.Namespace, j.ID)
	if stored == nil {
		return "", false
	}

	if digest, keeps = digestIn(stored, j, task); keeps {
		return digest, true
	}

	_, wanted := imageOf(task)
	stable := snap.StableVersion(stored, "")
	for _, v := range snap.JobVersions(j.Namespace, j.ID) {
		isStable := stable != nil && v.Version == stable.Version
		wasDeployed := v.StartsRuns() || (v.Rollout != nil && v.Rollout.Status == state.RolloutSuccessful)
		if v.CreateIndex != stored.CreateIndex || (!isStable && !wasDeployed) {
			continue
		}

		digest, _ = digestIn(v, j, task)
		isRemovedImport := snap.FindImageFor(j.Namespace, wanted) != nil && snap.Image(digest) == nil
		if digest != "" && (isStable || !isRemovedImport) {
			return digest, true
		}
	}
	return "", false
}

// digestIn is KeptDigest for one stored version of j.
func digestIn(stored, j *state.Job, task *state.Task) (digest string, keeps bool) {
	_, wanted := imageOf(task)

	// Tasks can have different builds of one tag. One that j lacks may have been renamed to this task.
	var ofRemoved, ofOther string
	for _, g := range stored.TaskGroups {
		for i := range g.Tasks {
			_, ref := imageOf(&g.Tasks[i])
			if ref.Name != wanted.Name {
				continue
			}

			keeps = true
			switch next := j.Group(g.Name); {
			case next == nil || next.Task(g.Tasks[i].Name) == nil:
				ofRemoved = cmp.Or(ofRemoved, ref.Digest)
			case next.Task(g.Tasks[i].Name) == task:
				return ref.Digest, true
			default:
				ofOther = cmp.Or(ofOther, ref.Digest)
			}
		}
	}
	return cmp.Or(ofRemoved, ofOther), keeps
}

// keptDigest is KeptDigest for a request. A tag that is new to its job gets the build that the stack runs, because a
// workload of manifests is another job once it is renamed.
func (r *Resolver) keptDigest(req *api.JobPinRequest, j *state.Job, t *state.Task) (digest string, keeps bool) {
	if req.Pin != api.PinKeep {
		return "", false
	}
	if digest, keeps := KeptDigest(r.Snapshot, j, t); keeps || req.Stack == "" {
		return digest, keeps
	}

	image, _ := imageOf(t)
	for other := range r.Snapshot.JobsOfStack(j.Namespace, req.Stack) {
		if digest, _ := storedDigest(other, api.ImagePin{Image: image}); digest != "" && !other.Stop {
			return digest, true
		}
	}
	return "", false
}

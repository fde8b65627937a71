package state

import (
	"slices"

	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/state/varref"
)

// Retryable reports whether an allocation of a service or system job has failed and still fills its slot. A user can
// then have it replaced at once, regardless of the reschedule policy. From level 7 on.
func (s *Snapshot) Retryable(a *Alloc) bool {
	failed := a.TerminalClient() && !a.TerminalDesired() && !s.Completed(a)
	return failed && !RunsToEnd(a.JobType) && s.meta.Level >= feature.RetryNow
}

// retryFailed frees the slots in which the current version of a job has failed. Those of other versions are replaced
// without a delay anyway.
func (t *tx) retryFailed(namespace, id string) {
	if t.next.meta.Level < feature.RetryNow {
		return
	}

	var failed []*Alloc
	for a := range t.next.AllocsByJob(namespace, id) {
		if t.next.Retryable(a) {
			failed = append(failed, a)
		}
	}

	j := t.next.Job(namespace, id)
	for i := range j.TaskGroups {
		name := j.TaskGroups[i].Name
		current := t.next.runsVersion(j, name)
		for _, a := range failed {
			if a.TaskGroup == name && current(a) {
				t.release(*a)
			}
		}
	}
}

// HasNewerVariables reports whether a variable has changed since an allocation was placed. Tasks that have exited
// report no reads, so it considers every path that their templates may read.
func (s *Snapshot) HasNewerVariables(a *Alloc) (found bool) {
	at := s.JobGroupOf(a)
	if at.Group == nil || s.VariablesIndex() <= a.CreateIndex {
		return false
	}

	visit := func(v *Variable) {
		// A pod gets its new values with a new version of the job.
		path := varref.Join(v.Namespace, v.Path, a.Namespace)
		found = found || (v.ModifyIndex > a.CreateIndex && at.Job.PodVariable(a.TaskGroup, path) == nil)
	}
	return slices.ContainsFunc(at.Group.Tasks, func(t Task) bool {
		s.eachVariable(a.Namespace, at.Job.templateVariables(at.Group, &t), visit)
		return found
	})
}

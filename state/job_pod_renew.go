package state

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// RenewPods registers a job again if it has Snapshot.OutdatedPodVariables. From level 6 on.
type RenewPods struct {
	Term      uint64
	Namespace string
	JobID     string
	Time      int64
}

func (c RenewPods) info() commandInfo {
	return commandInfo{kind: "RenewPods", level: feature.PodVariables, at: c.Time, leader: true, term: c.Term}
}

func (c RenewPods) apply(t *tx) (any, error) {
	old := t.next.Job(c.Namespace, c.JobID)
	if old == nil || old.Stop || !t.next.hasOutdatedPods(old) {
		return Done{Index: t.index}, nil
	}

	source := t.next.Submission(old.Namespace, old.ID, old.Version) // registering may prune that version
	t.putSubmission(t.renewPods(old), source)
	return Done{Index: t.index}, nil
}

func (s *Snapshot) hasOutdatedPods(j *Job) bool {
	paths, _ := s.OutdatedPodVariables(j)
	return len(paths) > 0
}

// renewPods registers an unchanged specification with the current values of its variables. The reason is stored, so its
// wording must not change.
func (t *tx) renewPods(old *Job) RegisterJobResult {
	paths, _ := t.next.OutdatedPodVariables(old)
	spec := *old
	spec.Reason = strings.Join(paths, ", ") + " changed"
	return t.registerVersion(old, &spec, false, cause.VariablesChanged)
}

// sameMembers reports whether the jobs of a stack version differ from the current ones only by earlier renewals.
func (t *tx) sameMembers(namespace string, applied, current []StackJob) bool {
	return slices.EqualFunc(applied, current, func(a, b StackJob) bool {
		if a == b || a.ID != b.ID {
			return a == b
		}

		was, is := t.next.JobVersion(namespace, a.ID, a.Version), t.next.Job(namespace, b.ID)
		return is.Cause == cause.VariablesChanged && is.JobModifyIndex < t.index && was != nil && was.SpecEqual(is)
	})
}

// onlyRenewedSince reports whether nothing but the values of variables has changed since a job had a JobModifyIndex.
func (s *Snapshot) onlyRenewedSince(j *Job, seen uint64) bool {
	if j.Stop || j.Cause != cause.VariablesChanged {
		return false
	}

	previous := s.JobVersion(j.Namespace, j.ID, j.Version-1)
	return previous != nil && previous.JobModifyIndex <= seen && seen < j.JobModifyIndex
}

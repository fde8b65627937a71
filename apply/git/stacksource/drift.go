package stacksource

import (
	"cmp"
	"fmt"

	"github.com/drover-io/drover/state"
)

// Drift lists how a stack differs from the last commit that was applied, as in `job "web" was stopped`. A changed image
// digest and an automatic rollback are not drift, and neither are scaling and a paused schedule.
func Drift(snap *state.Snapshot, src *state.StackSource) (changes []string) {
	if src.Applied == nil {
		return nil
	}
	if snap.Stack(src.Namespace, src.Name) == nil {
		return []string{"the stack was deleted"}
	}

	known := map[string]bool{}
	for _, m := range members(snap, src) {
		known[m.id] = true
		if m.change != "" {
			changes = append(changes, fmt.Sprintf("job %q %s", m.id, m.change))
		}
	}
	for j := range snap.JobsOfStack(src.Namespace, src.Name) {
		if !known[j.ID] && !j.Stop && j.ScheduleOf == "" {
			changes = append(changes, fmt.Sprintf("job %q was added", j.ID))
		}
	}
	return changes
}

// member is a job that a source has applied.
type member struct {
	id               string
	applied, current *state.Job // either is nil if it no longer exists
	change           string     // how current has drifted, or ""
}

func members(snap *state.Snapshot, src *state.StackSource) (all []member) {
	if src.Applied == nil {
		return nil
	}

	for _, at := range src.Applied.Jobs {
		m := member{id: at.ID, current: snap.Job(src.Namespace, at.ID)}
		// A job that was purged and registered again may reuse the number of the version.
		if v := snap.JobVersion(src.Namespace, at.ID, at.Version); v != nil && v.SubmitTime <= src.Applied.Time {
			m.applied = v
		}
		m.change = m.describeChange(snap)

		if m.applied != nil {
			m.applied = snap.DeployedAs(src.Namespace, at)
		}

		all = append(all, m)
	}
	return all
}

func (m *member) describeChange(snap *state.Snapshot) string {
	was, is := m.applied, m.current
	switch {
	case is == nil && was != nil && was.KeepFor > 0 && state.RunsToEnd(was.Type): // it has finished and expired
		return ""
	case is == nil:
		return "was deleted"
	case is.Stop:
		return "was stopped"
	case was == nil:
		return "was replaced"
	}

	is = cmp.Or(snap.JobVersion(is.Namespace, is.ID, snap.StackMember(is).Version), is)
	failed := snap.JobVersion(is.Namespace, is.ID, is.Version-1)
	isRollback := is.AutoReverted() && failed != nil && snap.StackMember(failed).Version == was.Version
	if is.Version == was.Version || isRollback || specifiesSame(was, is) {
		return ""
	}
	return "was changed"
}

package status

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// Unprepared returns the worst unfinished preparation of a job's current version in a group ("" means any), or nil.
func Unprepared(snap *state.Snapshot, j *state.Job, group string) *state.Preparation {
	return worstPreparation(snap, j, func(p *state.Preparation) bool {
		return p.JobVersion == j.Version && (group == "" || p.TaskGroup == group)
	})
}

// Awaited is like Unprepared for all groups, but prefers the preparation for an allocation that a user reschedules,
// which may be of an earlier version.
func Awaited(snap *state.Snapshot, j *state.Job) *state.Preparation {
	rescheduled := worstPreparation(snap, j, func(p *state.Preparation) bool {
		old := snap.Alloc(p.Replaces)
		return old != nil && old.PrepareFirst
	})
	return cmp.Or(rescheduled, Unprepared(snap, j, ""))
}

func worstPreparation(snap *state.Snapshot, j *state.Job, of func(*state.Preparation) bool) (worst *state.Preparation) {
	for _, p := range snap.Preparations(j) {
		switch {
		case p.Status.Ready, !of(p):
		case p.Status.Failed:
			return p
		case worst == nil, worst.Status.Error == "" && p.Status.Error != "":
			worst = p
		}
	}
	return worst
}

// DescribePreparation describes an unfinished preparation.
func DescribePreparation(snap *state.Snapshot, p *state.Preparation) string {
	name, node := state.CopyName(p.JobID, p.TaskGroup, p.Index), p.NodeID
	if n := snap.Node(p.NodeID); n != nil {
		node = n.Name
	}

	if p.Status.Error == "" && p.Status.Download != "" {
		return fmt.Sprintf("node %s is preparing %s: %s", node, name, p.Status.Download)
	}
	if p.Status.Error == "" {
		return fmt.Sprintf("node %s is fetching the images and secrets of %s", node, name)
	}
	return fmt.Sprintf("node %s cannot prepare %s: %s", node, name, p.Status.Error)
}

// withObstacles adds to a condition why tasks are not updated or started again.
func (s *survey) withObstacles(c state.JobCondition) state.JobCondition {
	c.Summary = join(c.Summary, s.describeConversion())
	c.Preparation = Awaited(s.snap, s.job)
	switch p := c.Preparation; {
	case p != nil && p.Status.Error != "":
		c.Summary = join(c.Summary, "cannot start: "+p.Status.Error)
	case s.restartError != "":
		c.Summary = join(c.Summary, "cannot restart: "+s.restartError)
	case p != nil:
		c.Summary = join(c.Summary, DescribePreparation(s.snap, p))
		return c
	default:
		return c
	}

	c.Fault = cmp.Or(c.Fault, state.AllocCannotStart)
	if c.Severity != state.JobSeverityError {
		c.Severity = state.JobSeverityWarning
	}
	return c
}

// isRemoved reports whether a group is neither current nor retained. It runs on while a new group is being prepared.
func (s *survey) isRemoved(group string) bool {
	return s.job.Group(group) == nil && s.job.Predecessor(group) == nil
}

// awaitsRemovedGroup reports whether a group has no allocations because a removed group still serves in its place.
func (s *survey) awaitsRemovedGroup(group string) bool {
	removed := func(v groupVersion) bool { return s.isRemoved(v.group) }
	placed := func(r replica) bool { return r.newest != nil && !r.newest.TerminalDesired() }
	return slices.ContainsFunc(s.serving, removed) && !slices.ContainsFunc(s.replicas[group], placed)
}

// countRemovedGroups counts the replicas of removed groups that still serve.
func (s *survey) countRemovedGroups() {
	for group, replicas := range s.replicas {
		if !s.isRemoved(group) {
			continue
		}
		for _, r := range replicas {
			if r.ready != nil {
				s.ready++
				s.wanted++
			}
		}
	}
}

// MainStarted is like Alloc.HasStarted, but is false while a main or poststart task waits for its first start.
func MainStarted(snap *state.Snapshot, a *state.Alloc) bool {
	g, tasks := snap.JobGroupOf(a).Group, a.TaskStates.Map()
	return g != nil && a.HasStarted() && !slices.ContainsFunc(g.Tasks, func(t state.Task) bool {
		s, reported := tasks[t.Name]
		return (t.Hook() == "" || t.Hook() == state.HookPoststart) && reported && s.StartedAt == 0
	})
}

package jobcondition

import (
	"cmp"
	"fmt"

	"github.com/drover-io/drover/state"
)

// Unprepared returns the worst unfinished preparation of a job's current version in a group ("" means any), or nil.
func Unprepared(snap *state.Snapshot, j *state.Job, group string) (worst *state.Preparation) {
	for _, p := range snap.Preparations(j) {
		switch {
		case p.Status.Ready, p.JobVersion != j.Version, group != "" && p.TaskGroup != group:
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

	if p.Status.Error == "" {
		return fmt.Sprintf("node %s is fetching the images and secrets of %s", node, name)
	}
	return fmt.Sprintf("node %s cannot prepare %s: %s", node, name, p.Status.Error)
}

// withObstacles adds to a condition why working tasks are not updated or restarted.
func (s *survey) withObstacles(c state.JobCondition) state.JobCondition {
	c.Preparation = Unprepared(s.snap, s.job, "")
	switch p := c.Preparation; {
	case p != nil && p.Status.Error != "":
		c.Summary = join(c.Summary, "cannot start: "+p.Status.Error)
	case s.restartError != "":
		c.Summary = join(c.Summary, "cannot restart: "+s.restartError)
	default:
		return c
	}

	c.Fault = cmp.Or(c.Fault, state.AllocCannotStart)
	if c.Severity != state.JobSeverityError {
		c.Severity = state.JobSeverityWarning
	}
	return c
}

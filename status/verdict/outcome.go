package verdict

import (
	"maps"

	"github.com/drover-io/drover/state"
)

// outcome is what the counts of allocations show, regardless of the deployment.
type outcome int

// The outcome of a job is the highest outcome of its groups.
const (
	outcomeReady      outcome = iota // all allocations are in the desired state
	outcomeFailed                    // some allocations failed and the rest are done
	outcomeBlocked                   // some allocations cannot be placed and the rest are done
	outcomeInProgress                // further changes are expected
)

// outcomeOf returns the combined outcome of some groups of a job.
func outcomeOf(j *state.Job, groups map[string]state.VerdictCounts) outcome {
	worst, waiting := outcomeReady, false
	for name, c := range groups {
		g := j.Group(name)
		notStarted := c.Wanted > 0 && c.Missing == c.Wanted && c.Unplaced == 0
		switch {
		case c.Wanted == 0 && c.Outdated > 0: // it is retained, so its successors decide
		case g == nil && c.Stopping > 0:
			worst = outcomeInProgress
		case g == nil: // it was removed, and has stopped
		case notStarted && FollowsOthers(*g):
			waiting = true // forever, if the others fail
		default:
			worst = max(worst, groupOutcome(j, g, c))
		}
	}

	if waiting && worst == outcomeReady {
		return outcomeInProgress
	}
	return worst
}

func groupOutcome(j *state.Job, g *state.TaskGroup, c state.VerdictCounts) outcome {
	waiting := c.Missing - c.Queued + c.Outdated
	switch {
	case c.Starting+c.Stabilizing > 0, state.RunsToEnd(j.Type) && c.Running > 0:
		return outcomeInProgress
	case c.Unplaced > 0 && j.AddsSuccessor(g.Name): // its deployment places only some allocations at first
		return outcomeBlocked
	case c.Unplaced > 0 && waiting <= c.Unplaced && waiting+c.Failed+c.Retained > 0:
		return outcomeBlocked // a retained allocation counts if neither its node nor any other is feasible
	case waiting+c.Failed+c.NotReady+c.Unknown+c.Stopping == 0:
		return outcomeReady
	case c.Failed+c.NotReady > 0 && waiting == 0, failuresBlock(g, c):
		return outcomeFailed
	}
	return outcomeInProgress
}

// failuresBlock reports whether failed allocations keep the remaining ones of their group from being placed.
func failuresBlock(g *state.TaskGroup, c state.VerdictCounts) bool {
	blocksOrder := g.Ordered && c.Failed+c.NotReady > 0 && c.Outdated == 0
	blocksUpdate := g.Update.MaxParallel > 0 && c.Failed >= g.Update.MaxParallel && c.Missing == 0
	return blocksOrder || blocksUpdate
}

// outcomeOfChange is like outcomeOf, but does not wait for removed groups that keep running because their successor
// cannot be placed.
func outcomeOfChange(j *state.Job, v *state.Verdict) outcome {
	noneToldToStop := v.Total.Stopping == v.Total.Surplus
	if noneToldToStop && RunsRemovedGroup(j, v) {
		rest := maps.Clone(v.Groups)
		maps.DeleteFunc(rest, func(name string, _ state.VerdictCounts) bool { return j.Group(name) == nil })
		if outcomeOf(j, rest) == outcomeBlocked {
			return outcomeBlocked
		}
	}
	return outcomeOf(j, v.Groups)
}

// RunsRemovedGroup reports whether a group that a job no longer has is running, and has not been told to stop.
func RunsRemovedGroup(j *state.Job, v *state.Verdict) bool {
	for name, c := range v.Groups {
		if c.Surplus > 0 && j.Group(name) == nil {
			return true
		}
	}
	return false
}

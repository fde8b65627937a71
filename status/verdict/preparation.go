package verdict

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// startObstacle returns why the version cannot start while the old allocations keep running, or "". It also returns ""
// if the obstacle fails the deployment, which then decides.
func (s *survey) startObstacle() string {
	p, r := s.Condition.Preparation, s.Job.Rollout
	if p == nil || p.Status.Error == "" || r.Failed() {
		return s.missingPodVariable()
	}

	g := s.Job.Group(p.TaskGroup)
	deploying := g != nil && g.RollsOut() && r != nil && r.Status == state.RolloutRunning
	if !p.Status.Failed || (deploying && s.Job.FailsAtPreparation(g)) {
		return ""
	}
	return p.Status.Error
}

// missingPodVariable returns which variable or key a pod lacks that was placed beside its predecessor, or "". Such a
// pod has no preparation.
func (s *survey) missingPodVariable() (reason string) {
	if !DeploysPods(s.Job) || !ReplacesOlderVersion(s.Job) {
		return ""
	}

	serves := false
	for i := range s.Allocs {
		switch x := &s.Allocs[i]; {
		case !x.shouldRun():
		case s.isCurrent(x) && s.Job.FailsFast(s.Job.Group(x.TaskGroup)):
		case s.isCurrent(x):
			reason = cmp.Or(reason, missingVariable(x.TaskStates))
		case x.ClientStatus == state.ClientRunning:
			serves = true
		}
	}

	if !serves {
		return ""
	}
	return reason
}

func missingVariable(tasks map[string]state.TaskState) string {
	for _, name := range slices.Sorted(maps.Keys(tasks)) {
		events := tasks[name].Events
		if n := len(events); n > 0 && events[n-1].Type == state.TaskEventMissing {
			return fmt.Sprintf("task %q: %s", name, events[n-1].Message)
		}
	}
	return ""
}

package restart

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// Steps returns the steps that restart the selected allocations of a job, in order.
func Steps(snap *state.Snapshot, j *state.Job, req *api.JobRestartRequest) (steps []state.RestartStep) {
	byName := allocsByName(snap, j.Namespace, j.ID)
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		g := j.Group(a.TaskGroup)
		selected := len(req.Groups) == 0 || slices.Contains(req.Groups, a.TaskGroup)
		if !selected || a.TerminalDesired() {
			continue
		}

		step := newStep(a)
		step.Tasks = tasksIn(snap, a, req.Tasks)
		switch running := snap.ClientStatus(a) == state.ClientRunning; {
		case len(req.Tasks) > 0:
			if !running || len(step.Tasks) == 0 {
				continue
			}
		case running:
			step.Replace = req.Reschedule || verdict.HasFailedTask(g, a.TaskStates.Map()) || startsFirst(j, g, a)
		case isAwaited(j, a, byName[a.Name]) && runsAgain(j, a, len(req.Groups) > 0):
			step.Replace = true
		default:
			continue
		}
		steps = append(steps, step)
	}

	sortSteps(snap, steps)
	return steps
}

// Moves returns the steps of a rebalancing, in order.
func Moves(snap *state.Snapshot, moves []state.RebalanceMove) (steps []state.RestartStep) {
	for _, m := range moves {
		steps = append(steps, moveStep(snap, m))
	}
	sortSteps(snap, steps)
	return steps
}

func moveStep(snap *state.Snapshot, m state.RebalanceMove) state.RestartStep {
	step := newStep(snap.Alloc(m.AllocID))
	step.Replace = true
	return step
}

func newStep(a *state.Alloc) state.RestartStep {
	return state.RestartStep{
		AllocID: a.ID, Name: a.Name, Namespace: a.Namespace, JobID: a.JobID, TaskGroup: a.TaskGroup, Index: a.Index,
		NodeID: a.NodeID, NodeName: a.NodeName, Status: state.StepPending,
	}
}

// allocsByName returns the allocations of a job that are not told to stop, by the name of their slot.
func allocsByName(snap *state.Snapshot, namespace, id string) map[string][]*state.Alloc {
	byName := map[string][]*state.Alloc{}
	for a := range snap.AllocsByJob(namespace, id) {
		if !a.TerminalDesired() {
			byName[a.Name] = append(byName[a.Name], a)
		}
	}
	return byName
}

// tasksIn returns those of the named tasks that an allocation has.
func tasksIn(snap *state.Snapshot, a *state.Alloc, names []string) []string {
	g := snap.JobGroupOf(a).Group
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return g == nil || g.Task(name) == nil })
}

// startsFirst reports whether a running allocation is replaced, the new one first, because a restart in place would
// fail requests. Without a second replica it always would, and a Compose service often has no check that says when it
// listens again. g may be nil.
func startsFirst(j *state.Job, g *state.TaskGroup, a *state.Alloc) bool {
	if g == nil || j.Type != state.JobTypeService || a.Canary || !g.HasHTTPRoute() {
		return false
	}

	surge, _ := imagevolume.WithReadOnlyVolumes(j, g).Surge()
	hasFixedPort := slices.ContainsFunc(g.Networks, func(n state.Network) bool { return len(n.ReservedPorts) > 0 })
	if surge == 0 || hasFixedPort || g.Singleton || g.Ordered {
		return false
	}

	if imagevolume.PassedOn(j, g) { // only the node knows whether the image has a VOLUME, whose data would be lost
		return imagevolume.Absent(a)
	}
	return j.CountInForce(g) == 1
}

// isAwaited reports whether an allocation that has ended still matters: it fills its slot, or it is a canary or a
// replacement that has failed beside the allocation that does. slot has the allocations with its name.
func isAwaited(j *state.Job, a *state.Alloc, slot []*state.Alloc) bool {
	if !state.RunsToEnd(j.Type) && a.ClientStatus == state.ClientFailed && a.JobVersion == j.Version {
		return true
	}

	return !a.Canary && !slices.ContainsFunc(slot, func(b *state.Alloc) bool {
		return !b.Canary && (!b.TerminalClient() || b.CreateIndex > a.CreateIndex)
	})
}

// runsAgain reports whether an allocation that has ended is replaced. Completed work is repeated only if its group was
// named.
func runsAgain(j *state.Job, a *state.Alloc, named bool) bool {
	exited := verdict.HasExited(j.Group(a.TaskGroup), a.TaskStates.Map())
	if a.ClientStatus == state.ClientComplete {
		return exited && named
	}
	return a.ClientStatus == state.ClientFailed && (exited || !state.RunsToEnd(j.Type))
}

// groupKey identifies a task group.
type groupKey struct{ namespace, job, group string }

func groupOf(s *state.RestartStep) groupKey { return groupKey{s.Namespace, s.JobID, s.TaskGroup} }

// dependencies returns the groups that a group depends on, directly or not.
func dependencies(snap *state.Snapshot, of groupKey) (all []groupKey) {
	add := func(k groupKey) {
		j := snap.Job(k.namespace, k.job)
		if j == nil || j.Group(k.group) == nil {
			return
		}

		for _, d := range j.Dependencies(j.Group(k.group)) {
			target := snap.Job(k.namespace, d.On(j))
			for i := 0; target != nil && i < len(target.TaskGroups); i++ {
				on := groupKey{k.namespace, target.ID, target.TaskGroups[i].Name}
				if (d.Group == "" || d.Group == on.group) && on != of && !slices.Contains(all, on) {
					all = append(all, on)
				}
			}
		}
	}

	add(of)
	for i := 0; i < len(all); i++ {
		add(all[i])
	}
	return all
}

// sortSteps puts each group after its dependencies. Otherwise failed allocations come first, because they use up the
// disruption budget that the others need.
func sortSteps(snap *state.Snapshot, steps []state.RestartStep) {
	depth := map[groupKey]int{}
	for i := range steps {
		k := groupOf(&steps[i])
		if _, known := depth[k]; !known {
			depth[k] = len(dependencies(snap, k))
		}
	}

	turn := func(s *state.RestartStep) int {
		if snap.Alloc(s.AllocID).ClientStatus == state.ClientFailed {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(steps, func(a, b state.RestartStep) int {
		return cmp.Or(depth[groupOf(&a)]-depth[groupOf(&b)], turn(&a)-turn(&b), cmp.Compare(a.Namespace, b.Namespace),
			cmp.Compare(a.JobID, b.JobID), cmp.Compare(a.TaskGroup, b.TaskGroup), a.Index-b.Index)
	})
}

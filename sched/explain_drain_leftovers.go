package sched

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// addLeftovers sets DrainPlan.Left and DrainPlan.Remaining. The plan has its steps.
func (d *drainPlanner) addLeftovers(plan *state.DrainPlan, n *state.Node, drain *state.Drain) {
	plan.Left = d.servicesDown(plan, n, drain)
	plan.Remaining = slices.Clone(plan.Left)

	planner := newVolumePlanner(d.snap, d.now)
	obstacles := planner.DrainObstacles(n.ID)
	following := planner.FollowDrain(n.ID, obstacles)
	for v := range d.snap.Volumes() {
		hasNoData := v.Deleted || (v.Pool != nil && !v.Pool.Created && v.Dir == "")
		if hasNoData || (v.NodeID != n.ID && !d.snap.LastImageOn(v, n.ID)) {
			continue
		}

		left, stays := volumeLeftover(v, n, obstacles, slices.Contains(following, v.Key()))
		plan.Remaining = append(plan.Remaining, left)
		if stays {
			plan.Left = append(plan.Left, left)
		}
	}

	plan.Left = append(plan.Left, d.localVolumes(n, following)...)
	plan.Remaining = append(plan.Remaining, d.localVolumes(n, nil)...)
}

// volumeLeftover describes a volume on a node, and reports whether it would stay there during a drain. follows is
// set for a directory that the drain converts.
func volumeLeftover(v *state.Volume, n *state.Node, obstacles map[string]string,
	follows bool) (left state.DrainLeftover, stays bool) {
	command := func(verb string) string { return wording.Command("volume "+verb, v.Namespace, v.Name) }
	left = state.DrainLeftover{Kind: state.LeftVolume, Namespace: v.Namespace, Name: v.Name}
	obstacle, isStuck := obstacles[v.Key()]

	switch {
	case v.NodeID != n.ID:
		left.Why = "The node has snapshots or data that the volume's primary lacks."
		left.Remedy = "Export or delete them. To list them: " + command("snapshot list")
	case v.Pool == nil && v.Copy != nil:
		left.Why, left.Remedy = "It is still being moved.", "Wait for that: "+command("status")
	case v.Pool == nil && v.ConversionFailed:
		left.Why = "It is a directory whose conversion has failed: " + v.Problem + "."
		left.Remedy = "Resolve that, convert it, and drain the node again: " + command("convert")
	case v.Pool == nil && !follows:
		left.Why = "It is a directory, which a drain moves only if it is small and there is room for it."
		left.Remedy = "Convert it, and drain the node again: " + command("convert")
	case isStuck:
		left.Why = "It cannot move: " + obstacle + "."
		left.Remedy = "Resolve that and drain the node again, or delete the volume: " + command("delete")
	default:
		left.Why = "It has not moved yet."
		left.Remedy = "Drain the node again: " + wording.Command("node drain", "", n.Name)
		return left, false
	}
	return left, true
}

// localVolumes describes the named volumes and the host volumes that have data only on a node, except for some keys.
func (d *drainPlanner) localVolumes(n *state.Node, except []string) (all []state.DrainLeftover) {
	add := func(o *state.VolumeOwner, why, remedy string) {
		all = append(all, state.DrainLeftover{Kind: state.LeftVolume, Namespace: o.Namespaces()[0], Name: o.Name,
			Why: why, Remedy: remedy})
	}

	for o := range d.snap.VolumeOwners() {
		v := d.snap.Volume(o.Key)
		isCovered := slices.Contains(except, o.Key) || (v != nil && (v.Deleted || v.NodeID == n.ID))
		if slices.Contains(o.Nodes, n.ID) && !isCovered {
			add(o, "It is a named volume, which a drain moves only if it is small and no other node has it.",
				"Convert it, and drain the node again: "+wording.Command("volume convert", o.Namespaces()[0], o.Name))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(n.HostVolumes)) {
		if v := n.HostVolumes[key]; !v.Made && !v.Shared && !v.ReadOnly && d.storesDataIn(key) {
			add(d.snap.VolumeOwner(key), "It is a host volume, which the drain does not move.",
				"Copy its files elsewhere, and remove its host_volume block from the node's configuration")
		}
	}
	return all
}

// storesDataIn reports whether a job, which may be stopped, writes to the volume with a key. What a system job writes
// belongs to its node, and is not expected to leave it.
func (d *drainPlanner) storesDataIn(key string) bool {
	for j := range d.snap.Jobs() {
		writes := func(use state.VolumeUse) bool {
			return !use.ReadOnly && d.snap.VolumeKey(j.Namespace, use.Name, use.Named) == key
		}
		if !state.OnEveryNode(j.Type) && slices.ContainsFunc(j.VolumeUses(), writes) {
			return true
		}
	}
	return false
}

// servicesDown describes the groups of services that a drain of the node leaves without any allocation.
func (d *drainPlanner) servicesDown(plan *state.DrainPlan, n *state.Node, drain *state.Drain) []state.DrainLeftover {
	type group struct {
		state.JobKey
		name string
	}
	down, moves := map[group]string{}, map[group]bool{}
	for _, s := range slices.Concat(plan.Allocs, d.stoppedSteps(n, drain)) {
		k := group{JobKey: state.JobKey{Namespace: s.Namespace, ID: s.JobID}, name: s.TaskGroup}
		if s.Does == state.DrainNoRoom {
			down[k] = s.Why
		} else {
			moves[k] = true
		}
	}

	var all []state.DrainLeftover
	for k, why := range down {
		if !moves[k] && !d.runsElsewhere(k.JobKey, k.name, n.ID) {
			all = append(all, state.DrainLeftover{
				Kind: state.LeftService, Namespace: k.Namespace, Name: k.ID, TaskGroup: k.name, Why: why,
				Remedy: "Make room for it and its volumes on another node, or let it run on this one: " +
					wording.Command("node drain --disable", "", n.Name),
			})
		}
	}
	slices.SortFunc(all, func(a, b state.DrainLeftover) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name),
			strings.Compare(a.TaskGroup, b.TaskGroup))
	})
	return all
}

// stoppedSteps returns a step for the allocations of services that the cluster has already stopped on a node, and
// whose groups have no other.
func (d *drainPlanner) stoppedSteps(n *state.Node, drain *state.Drain) (steps []state.DrainStep) {
	for a := range d.snap.AllocsByNode(n.ID) {
		j := d.snap.Job(a.Namespace, a.JobID)
		if j == nil || j.Type != state.JobTypeService || !a.TerminalDesired() || !d.snap.WantsSlot(j, a) {
			continue
		}
		if !j.Sleeps(j.Group(a.TaskGroup)) && !d.runsElsewhere(jobOf(a), a.TaskGroup, "") {
			steps = append(steps, d.step(a, drain))
		}
	}
	return steps
}

// runsElsewhere reports whether a group has a live allocation on any node but one.
func (d *drainPlanner) runsElsewhere(k state.JobKey, group, nodeID string) bool {
	for a := range d.snap.AllocsByJob(k.Namespace, k.ID) {
		if a.TaskGroup == group && a.NodeID != nodeID && d.snap.Live(a) {
			return true
		}
	}
	return false
}

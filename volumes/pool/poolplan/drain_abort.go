package poolplan

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// AbortDrains cancels the drains that have stopped a service in vain, because the conversion or the move of its volume
// has failed. The service could otherwise start nowhere. A drain whose deadline has passed stops services anyway.
func AbortDrains(snap *state.Snapshot, now int64, newPlanner func() *Planner) (cmds []state.Command) {
	draining := map[string]*state.Node{}
	for v := range snap.Volumes() {
		if n := snap.Node(v.NodeID); n != nil && n.Drain != nil && n.Status == state.NodeStatusReady {
			draining[n.ID] = n
		}
	}

	for _, id := range slices.Sorted(maps.Keys(draining)) {
		n := draining[id]
		isOverdue := n.Drain.Deadline != 0 && n.Drain.Deadline <= now
		if !isOverdue && strandsService(snap, n, newPlanner) {
			cmd := state.AbortDrain{Term: snap.LeadTerm(), NodeID: id, StartedAt: n.Drain.StartedAt, Time: now}
			cmds = append(cmds, cmd)
		}
	}
	return cmds
}

// strandsService reports whether the drain of a node has stopped a service for a volume that now cannot leave.
func strandsService(snap *state.Snapshot, n *state.Node, newPlanner func() *Planner) bool {
	var movable []*state.Volume
	for a := range snap.AllocsByNode(n.ID) {
		volumes := volumesLeftBy(snap, n, a)
		if slices.ContainsFunc(volumes, func(v *state.Volume) bool { return v.Conversion != nil }) {
			continue
		}

		for _, v := range volumes {
			switch {
			case v.Pool == nil:
				return true
			case v.Pool.Move != nil, snap.PrimaryFault(v) != "": // the service could not start here either
			case moveFailedSince(v, snap.Date(a.DesiredTime)):
				return true
			default:
				movable = append(movable, v)
			}
		}
	}
	if len(movable) == 0 {
		return false
	}

	// The target may have become unusable during the conversion.
	obstacles := newPlanner().DrainObstacles(n.ID)
	return slices.ContainsFunc(movable, func(v *state.Volume) bool { return obstacles[v.Key()] != "" })
}

// volumesLeftBy returns the volumes on a draining node that an allocation needs in order to start again, if it belongs
// to a service and was stopped during this drain for the copy of a volume.
func volumesLeftBy(snap *state.Snapshot, n *state.Node, a *state.Alloc) (volumes []*state.Volume) {
	isStoppedForCopy := a.StopCause().Code == cause.VolumeCopied && a.DesiredTime >= n.Drain.StartedAt
	j := snap.Job(a.Namespace, a.JobID)
	if !isStoppedForCopy || j == nil || j.Type != state.JobTypeService || !snap.WantsSlot(j, a) {
		return nil
	}

	for _, r := range snap.VolumeRequests(j, j.Group(a.TaskGroup)) {
		v := snap.Volume(snap.VolumeKey(j.Namespace, r.SourceOf(a.Index), r.Named()))
		if v != nil && v.NodeID == n.ID && !v.Deleted && r.At == "" {
			volumes = append(volumes, v)
		}
	}
	return volumes
}

func moveFailedSince(v *state.Volume, date int64) bool {
	last := v.Pool.LastMove
	return last != nil && last.Problem != "" && last.Ended >= date
}

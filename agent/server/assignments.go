package server

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// assignments returns a node's allocation assignments from one snapshot. If the request has an index, it returns the
// changes since then. Otherwise it covers every allocation that the node holds or should hold. An allocation is
// reported as gone only if the node listed it.
func assignments(snap *state.Snapshot, req *api.PollRequest) *api.PollResponse {
	resp := &api.PollResponse{
		ClusterID: snap.ClusterID(), Index: snap.Index(), RestoreGeneration: snap.Generation(), Epoch: snap.Epoch(),
		Level: snap.Level(),
	}
	node := snap.Node(req.NodeID)
	resp.Register = node == nil || node.Status == state.NodeStatusDown || node.Boot != req.Boot
	if node == nil || node.Boot != req.Boot {
		// Either this state predates the node, or a second machine has the same ID. The node must register before it
		// receives assignments.
		return resp
	}
	resp.NodeStatus, resp.NodeName, resp.ToRun = node.Status, node.Name, snap.OrdersOf(node.ID).Run
	if region := snap.RegionName(); region != "" && region != node.Region {
		resp.Register = true // the row was restored from before a rename
	}
	resp.Ineligible = node.Eligibility != state.NodeEligible
	resp.Prepare = prepareOrders(snap, node.ID)
	switch {
	case req.Since == 0:
		fullAssignments(snap, req, resp)
	case req.RestoreGeneration == snap.Generation():
		incrementalAssignments(snap, req, resp)
	}
	// Otherwise the index belongs to a state that a restore replaced. The node sees the new generation and requests a
	// full update.
	return resp
}

// fullAssignments responds for every allocation that the node holds and adds those that it lacks.
func fullAssignments(snap *state.Snapshot, req *api.PollRequest, resp *api.PollResponse) {
	held := make(map[string]uint64, len(req.Held))
	for _, h := range req.Held {
		held[h.ID] = h.CreateIndex
	}
	runs := runOrders{resp: resp, snap: snap}
	for a := range snap.AllocsByNode(req.NodeID) {
		heldIndex, holds := held[a.ID]
		delete(held, a.ID)
		switch {
		case a.IsToRun() && heldIndex == a.Told():
			resp.Keep = append(resp.Keep, a.ID)
		case a.IsToRun():
			runs.add(a)
		// even one that never reached the node is only terminal once the node reports it
		case holds || !a.TerminalClient():
			addStop(resp, a)
		}
	}
	for _, h := range req.Held {
		if _, unmatched := held[h.ID]; !unmatched {
			continue
		}
		// The allocation does not exist or belongs to another node.
		resp.Gone = append(resp.Gone, h.ID)
	}
}

// incrementalAssignments responds with the changes since an index. It omits deleted rows, which were already terminal;
// the node cleans those up after its next full update.
func incrementalAssignments(snap *state.Snapshot, req *api.PollRequest, resp *api.PollResponse) {
	o := snap.OrdersOf(req.NodeID)
	if max(o.At, o.Ended) <= req.Since {
		return
	}
	runs := runOrders{resp: resp, snap: snap}
	// Only new allocations were added, so avoid scanning the possibly hundreds of older ones.
	if max(o.Stopped, o.Ended, o.Moved) <= req.Since {
		for a := range snap.NewestByNode(req.NodeID) {
			if a.CreateIndex <= req.Since {
				return
			}
			if a.IsToRun() {
				runs.add(a)
			}
		}
		return
	}
	for a := range snap.AllocsByNode(req.NodeID) {
		switch {
		case a.ModifyIndex <= req.Since:
		case a.IsToRun():
			if a.Told() > req.Since { // otherwise the node's own report changed the row
				runs.add(a)
			}
		case a.TerminalClient():
			resp.Over = append(resp.Over, a.ID)
		default:
			addStop(resp, a)
		}
	}
}

func addStop(resp *api.PollResponse, a *state.Alloc) {
	resp.Stop = append(resp.Stop, a.ID)
	if a.NoShutdownDelay {
		resp.Rush = append(resp.Rush, a.ID)
	}
}

// runOrders packs allocations into as few run orders as possible and includes each job version once.
type runOrders struct {
	resp      *api.PollResponse
	snap      *state.Snapshot
	positions map[orderKey]int // position in resp.Run of allocations that differ only in ID, index and name
}

// orderKey identifies allocations that can share an order: those of one group that were placed by one log entry.
type orderKey struct {
	group   *state.AllocGroup
	created uint64
}

func (r *runOrders) add(a *state.Alloc) {
	key := orderKey{group: a.AllocGroup, created: a.CreateIndex}
	i, known := r.positions[key]
	moved := r.hasMoved(a)
	if shares := canShareOrder(a) && !moved; !known || !shares {
		i = len(r.resp.Run)
		r.resp.Run = append(r.resp.Run, r.order(a))
		r.resp.Run[i].Moved = moved
		r.addJob(a)
		if shares {
			if r.positions == nil {
				r.positions = map[orderKey]int{}
			}
			r.positions[key] = i
		}
	}
	o := &r.resp.Run[i]
	o.IDs = append(o.IDs, a.ID)
	o.Indexes = append(o.Indexes, a.Index)
}

func (r *runOrders) order(a *state.Alloc) api.RunOrder {
	o := api.RunOrder{Alloc: a}
	if j := r.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion); j != nil && j.Group(a.TaskGroup) != nil {
		g := j.Group(a.TaskGroup)
		o.Volumes, o.Images = r.snap.VolumeScope(j, g), r.snap.ImageScope(j, g)
	}
	return o
}

// hasMoved reports whether a new allocation of a Compose service follows one on another node.
func (r *runOrders) hasMoved(a *state.Alloc) bool {
	j := r.snap.Job(a.Namespace, a.JobID)
	if a.ClientStatus != state.ClientPending || j == nil {
		return false
	}
	if g := j.Group(a.TaskGroup); g == nil || !imagevolume.PassedOn(j, g) {
		return false
	}

	last := imagevolume.Residents(r.snap, j, a.TaskGroup)[a.Index]
	return last != nil && last.NodeID != a.NodeID
}

// canShareOrder reports whether an allocation has no individual address, ports, cores, devices or history.
func canShareOrder(a *state.Alloc) bool {
	hasNetwork := a.Slot > 0 || len(a.Ports) > 0
	hasHardware := len(a.Resources.Cores) > 0 || len(a.Resources.Devices) > 0
	hasHistory := len(a.RescheduleEvents) > 0 || a.PreviousAllocation != "" || a.Preemption != nil
	return !hasNetwork && !hasHardware && !hasHistory
}

// addJob adds the job version of an allocation to the response, unless it is already included.
func (r *runOrders) addJob(a *state.Alloc) {
	for _, j := range r.resp.Jobs {
		if j.ID == a.JobID && j.Version == a.JobVersion && j.Namespace == a.Namespace {
			return
		}
	}
	if j := r.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion); j != nil {
		r.resp.Jobs = append(r.resp.Jobs, j)
	}
}

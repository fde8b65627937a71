package poolplan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// maxCommands limits the commands of one call, each of which is a log entry that the scheduler waits for.
const maxCommands = 32

// Placer answers questions about allocations with the scheduler's filters.
type Placer interface {
	// Successor returns a user with the version that starts where its volumes go, which need not be the newest.
	Successor(u User) User
	// Rejections returns why the users would not fit on a node if the volumes with the given keys were there.
	Rejections(users []User, keys []string, nodeID string) []string
	// Reserve sets aside the resources of the users on a node for the following calls.
	Reserve(users []User, nodeID string)
	// Admits reports whether a node satisfies the user's constraints and has its drivers, whatever is free on it.
	Admits(u User, nodeID string) bool
	// InScope reports whether a node is in the node pool and a datacenter of the user's job.
	InScope(u User, nodeID string) bool
	// MayStop reports whether the group's disruption budget allows stopping the user's allocation.
	MayStop(u User) bool
}

// Planner decides about the pool volumes of one snapshot. It is used for one call of one method.
type Planner struct {
	snap   *state.Snapshot
	now    int64
	placer Placer
	units  []*unit
	used   map[string]int64      // reserved MiB by node, including this call's decisions
	frozen map[state.JobKey]bool // jobs of which this call stops allocations
	wake   int64

	failedDisks map[string]bool // by node ID
}

// NewPlanner returns a planner for a snapshot and a cluster time.
func NewPlanner(snap *state.Snapshot, now int64, placer Placer) *Planner {
	p := &Planner{snap: snap, now: now, placer: placer, units: unitsOf(snap, placer), used: snap.PoolUsage(),
		frozen: map[state.JobKey]bool{}, failedDisks: map[string]bool{}}
	for v := range snap.PoolVolumes() {
		for _, m := range v.Pool.Members {
			if m.Status.DiskFailed {
				p.failedDisks[m.NodeID] = true
			}
		}
	}
	p.awaitDirectories()
	return p
}

// Decide returns the next steps, and the cluster time at which to decide again even if nothing changes, or 0.
func (p *Planner) Decide() (cmds []state.Command, wake int64) {
	for _, u := range p.units {
		if len(cmds) == maxCommands {
			break
		}
		if cmd := p.next(u); cmd != nil {
			cmds = append(cmds, *cmd)
		}
	}
	return cmds, p.wake
}

func (p *Planner) next(u *unit) *state.ChangePoolVolumes {
	if cmd := p.forget(u); cmd != nil || u.volumes[0].Deleted {
		return cmd
	}
	switch {
	case u.moving():
		return p.advanceMove(u)
	case p.fault(u) != "":
		cmd, _ := p.failover(u)
		return cmd
	case u.any(func(v *state.Volume) bool { return !v.Pool.Created || p.snap.AwaitsData(v.Key()) }):
		return nil // a failover must never find an empty replica
	case u.any(func(v *state.Volume) bool { return p.snap.RestoreOf(v.Key()) != nil }):
		return nil
	}
	if cmd, _ := p.drain(u); cmd != nil {
		return cmd
	}
	if cmd := p.moveToFit(u); cmd != nil {
		return cmd
	}
	for _, v := range u.volumes {
		if cmd := p.tendReplicas(u, v); cmd != nil {
			return cmd
		}
	}
	return nil
}

// forget drops a member whose node has left the cluster. While the primary is unavailable, a member with data stays on
// record, because its node could rejoin with the last good image.
func (p *Planner) forget(u *unit) *state.ChangePoolVolumes {
	for _, v := range u.volumes {
		for _, m := range v.Pool.Members {
			n := p.snap.Node(m.NodeID)
			if (n == nil || n.Removed()) && m.NodeID != v.NodeID && !(m.HasData() && p.snap.PrimaryFault(v) != "") {
				return p.command(state.PoolForget, m.NodeID, "", v)
			}
		}
	}
	return nil
}

// fault returns why the primary cannot serve one of the unit's volumes, or "".
func (p *Planner) fault(u *unit) (fault string) {
	for _, v := range u.volumes {
		fault = cmp.Or(fault, p.snap.PrimaryFault(v))
	}
	return fault
}

func (p *Planner) command(op, nodeID, reason string, volumes ...*state.Volume) *state.ChangePoolVolumes {
	cmd := &state.ChangePoolVolumes{Term: p.snap.LeadTerm(), Op: op, NodeID: nodeID, Reason: reason, Time: p.now}
	for _, v := range volumes {
		cmd.Volumes = append(cmd.Volumes, state.VolumeRef{Key: v.Key(), ModifyIndex: v.ModifyIndex})
	}
	return cmd
}

// reached reports whether a cluster time has come, and otherwise requests a call at that time.
func (p *Planner) reached(at int64) bool {
	if at > p.now && (p.wake == 0 || at < p.wake) {
		p.wake = at
	}
	return at <= p.now
}

// reachedDate is like reached for a date.
func (p *Planner) reachedDate(date int64) bool { return p.reached(date - p.date() + p.now) }

func (p *Planner) date() int64 { return p.snap.Date(p.now) }

// copyOn classifies a node's copy of a volume.
func (p *Planner) copyOn(v *state.Volume, nodeID string) state.CopyState {
	return p.snap.CopyState(v, v.Pool.Member(nodeID), p.now)
}

// addedMB returns the MiB that a node must reserve to become a member of the volumes.
func addedMB(nodeID string, volumes ...*state.Volume) (mb int64) {
	for _, v := range volumes {
		if v.Pool.Member(nodeID) == nil {
			mb += v.Pool.CapacityMB
		}
	}
	return mb
}

// poolRejection returns why a node cannot hold data of the volumes, or "".
func (p *Planner) poolRejection(n *state.Node, volumes ...*state.Volume) string {
	switch {
	case n.Status != state.NodeStatusReady:
		return "node is " + n.Status
	case n.Eligibility != state.NodeEligible:
		return "node is ineligible"
	case n.HasCondition(state.ConditionDiskFailing):
		return "node cannot write to its disk"
	case n.HasCondition(state.ConditionPeerPortBlocked) && addedMB(n.ID, volumes...) > 0:
		return "node cannot be reached on its peer port"
	case slices.ContainsFunc(volumes, func(v *state.Volume) bool {
		m := v.Pool.Member(n.ID)
		return m != nil && m.Status.Conflict
	}):
		return "node has newer data than the cluster knows of"
	case p.failedDisks[n.ID]:
		return "the disk of its storage pool has failed"
	}
	if trouble := Trouble(n, addedMB(n.ID, volumes...), p.used[n.ID]); trouble != nil {
		return trouble.Text
	}
	return ""
}

// Trouble returns why the storage pool of a node, of which usedMB are reserved, cannot reserve another amount, or nil.
func Trouble(n *state.Node, needMB, usedMB int64) *state.VolumeTrouble {
	if needMB == 0 && n.Resources.PoolMB > 0 {
		return nil
	}
	if trouble := n.StoragePoolTrouble(); trouble != nil {
		return trouble
	}
	if free := n.Resources.PoolMB - usedMB; needMB > free {
		var orSnapshots string
		if n.Attributes[state.AttrStoragePoolSnapshots] != "" {
			orSnapshots = ", delete snapshots"
		}
		return &state.VolumeTrouble{
			Text: fmt.Sprintf("storage pool: requires %d MiB, %d of %d free", needMB, max(0, free),
				n.Resources.PoolMB),
			Remedy: "lower the capacity, delete or move other volumes" + orSnapshots + ", or enlarge the pool " +
				"(client.storage_pool.size)",
		}
	}
	return nil
}

// nodeName returns the name of a node, or its ID if it is unknown.
func (p *Planner) nodeName(id string) string {
	if n := p.snap.Node(id); n != nil {
		return n.Name
	}
	return id
}

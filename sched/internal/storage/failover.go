package storage

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// failover returns the failover of a unit whose primary is unavailable, or else a sentence that says whether and when
// one will follow.
func (p *Planner) failover(u *unit) (cmd *state.ChangePoolVolumes, outlook string) {
	if u.all(func(v *state.Volume) bool { return !v.Pool.Created && v.Dir == "" }) {
		return p.relocate(u)
	}
	nodes := p.replicaNodes(u)
	due, lost := int64(0), true
	for _, v := range u.volumes {
		_, isLost := p.snap.PrimaryLost(v)
		due, lost = max(due, p.snap.FailoverDue(v)), lost && isLost
	}
	n := p.snap.Node(u.nodeID())
	switch manual := manualReason(u); {
	case len(nodes) == 0 && len(u.volumes) > 1:
		return nil, "No ready node has verified replicas of all volumes of the allocation, so it cannot fail over."
	case len(nodes) == 0:
		return nil, "No ready node has a verified replica, so it cannot fail over."
	case manual != "":
		return nil, "It does not fail over automatically, because " + manual + "."
	case !lost && n.Status == state.NodeStatusReady:
		return nil, "It does not fail over automatically, because the node may still have the data."
	case !lost:
		return nil, fmt.Sprintf("It fails over %s after the node is marked down.", u.volumes[0].Pool.Policy.Wait())
	case !p.reached(due):
		return nil, fmt.Sprintf("Unless the node recovers, it fails over in %s.",
			time.Duration(due-p.now).Round(time.Second))
	case (n == nil || n.Status != state.NodeStatusReady) &&
		u.any(func(v *state.Volume) bool { return p.snap.PrimaryMayBeWritten(v) }):
		return nil, "It fails over once the lease of its allocation has expired."
	}
	target, obstacle := p.chooseTarget(u, nodes)
	if target == nil {
		return nil, "It cannot fail over: " + obstacle + "."
	}
	return p.command(state.PoolFailOver, target.ID, "", u.volumes...), ""
}

// manualReason returns why only an operator may fail a unit over, or "".
func manualReason(u *unit) string {
	conflict := func(m state.PoolMember) bool { return m.Status.Conflict }
	switch i := slices.IndexFunc(u.users, func(user User) bool { return user.Writes && !user.Group.Singleton }); {
	case u.any(func(v *state.Volume) bool { return slices.ContainsFunc(v.Pool.Members, conflict) }):
		return "a node has newer data than the cluster knows of"
	case i >= 0:
		return fmt.Sprintf("the group of %s is not a singleton", u.users[i].name())
	case !slices.ContainsFunc(u.users, func(user User) bool { return user.Writes }):
		return "no running job writes to it"
	}
	return ""
}

// replicaNodes returns the ready nodes with verified replicas of all volumes of a unit, most recent data first.
func (p *Planner) replicaNodes(u *unit) (nodes []*state.Node) {
	first := u.volumes[0].Pool
	for _, m := range first.Replicas() {
		n := p.snap.Node(m.NodeID)
		if n != nil && n.Status == state.NodeStatusReady && u.all(func(v *state.Volume) bool {
			return v.Pool.Member(n.ID) != nil && v.Pool.Member(n.ID).Verified()
		}) {
			nodes = append(nodes, n)
		}
	}
	slices.SortStableFunc(nodes, func(a, b *state.Node) int {
		return prefer(first.Member(a.ID).Newer(first.Member(b.ID)), first.Member(b.ID).Newer(first.Member(a.ID)))
	})
	return nodes
}

// relocate assigns volumes to another node if theirs was lost before it created them. No task has used them.
func (p *Planner) relocate(u *unit) (cmd *state.ChangePoolVolumes, outlook string) {
	if n := p.snap.Node(u.nodeID()); n != nil && n.Status == state.NodeStatusDisconnected {
		return nil, "It has no data yet, and is created on another node if this one goes down."
	}
	target, obstacle := p.chooseTarget(u, p.targetsOf(u))
	if target == nil {
		return nil, "It has no data yet, but cannot be created elsewhere: " + obstacle + "."
	}
	p.used[target.ID] += needs(target.ID, u.volumes...)
	return p.command(state.PoolRelocate, target.ID, "", u.volumes...), ""
}

package poolplan

import (
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

// fitWithin is for how long after a failover a unit is moved if its job does not fit on the new primary node.
const fitWithin = time.Hour

// failover returns the next step for a unit whose primary is unavailable, or else a sentence that says whether and when
// it will fail over.
func (p *Planner) failover(u *unit) (cmd *state.ChangePoolVolumes, outlook string) {
	if u.all(func(v *state.Volume) bool { return !v.Pool.Created && v.Dir == "" }) {
		return p.relocate(u)
	}
	nodes, outlook := p.failoverNodes(u)
	if len(nodes) == 0 {
		return nil, outlook
	}

	due, lost := p.snap.UnitFailoverDue(u.volumes)
	ready, written := p.primaryReady(u), u.any(p.snap.AwaitsFencing)
	switch {
	case !lost && ready:
		return nil, "It does not fail over automatically, because the node may still have the data."
	case !lost:
		return nil, fmt.Sprintf("It fails over %s after the node is marked down.", u.volumes[0].Pool.Policy.Wait())
	case ready && written && p.writer(u, (*state.Alloc).IsToRun) != nil: // further writes would add to the loss
		return p.command(state.PoolFence, "", "", u.volumes...), ""
	case !p.reached(due):
		return nil, fmt.Sprintf("Unless the node recovers, it fails over in %s.",
			time.Duration(due-p.now).Round(time.Second))
	case written && ready:
		return nil, "It fails over once its allocations have stopped."
	case written:
		return nil, "It fails over once the lease of its allocation has expired."
	}

	target, obstacle := p.chooseTarget(u, nodes)
	if target == nil {
		if other, _ := p.chooseTarget(u, p.targetsOf(u)); other == nil {
			return nil, "It cannot fail over: " + obstacle + "."
		}
		target = nodes[0] // moveToFit continues from there
	}
	return p.command(state.PoolFailOver, target.ID, "", u.volumes...), ""
}

// failoverNodes returns the nodes to which a unit may fail over automatically, or a sentence that says why none.
func (p *Planner) failoverNodes(u *unit) (nodes []*state.Node, outlook string) {
	nodes = p.replicaNodes(u)
	switch manual := p.manualReason(u); {
	case len(nodes) == 0 && len(u.volumes) > 1:
		return nil, "No ready node has verified replicas of all volumes of the allocation, so it cannot fail over."
	case len(nodes) == 0:
		return nil, "No ready node has a verified replica, so it cannot fail over."
	case manual != "":
		return nil, "It does not fail over automatically, because " + manual + "."
	}

	for _, v := range u.volumes {
		nodes = slices.DeleteFunc(nodes, func(n *state.Node) bool {
			return !p.snap.WithinMaxLoss(v, v.Pool.Member(n.ID), p.now)
		})
		if len(nodes) == 0 {
			return nil, fmt.Sprintf("It does not fail over automatically, because that could lose more than "+
				"max_loss, which is %s for %s.", v.Pool.Policy.LossLimit(), u.nameOf(v))
		}
	}
	return nodes, ""
}

func (p *Planner) primaryReady(u *unit) bool {
	n := p.snap.Node(u.nodeID())
	return n != nil && n.Status == state.NodeStatusReady
}

// writer returns a matching allocation that may be writing to a volume of a unit, or nil.
func (p *Planner) writer(u *unit, match func(*state.Alloc) bool) *state.Alloc {
	for _, v := range u.volumes {
		for _, w := range p.snap.PrimaryWriters(v) {
			if match(w.Alloc) {
				return w.Alloc
			}
		}
	}
	return nil
}

// manualReason returns why only an operator may fail a unit over, or "".
func (p *Planner) manualReason(u *unit) string {
	const notSingleton = "the group of %s is not a singleton"
	writers := slices.DeleteFunc(slices.Clone(u.users), func(user User) bool { return !user.Writes })
	unfenced := p.writer(u, func(a *state.Alloc) bool { return !a.Singleton })

	switch {
	case u.any(func(v *state.Volume) bool { return p.snap.RecoveredCopy(v) != nil }):
		return "a node has newer data than the replicas"
	case len(writers) == 0:
		return "no running job writes to it"
	case !slices.ContainsFunc(writers, func(user User) bool { return user.Group.Singleton }):
		return fmt.Sprintf(notSingleton, writers[0].name())
	case unfenced != nil && !p.primaryReady(u):
		return fmt.Sprintf(notSingleton, state.CopyName(unfenced.JobID, unfenced.TaskGroup, unfenced.Index))
	}
	return ""
}

// moveToFit starts to move a unit that has failed over to a node on which its job cannot start. It leaves a split
// unit to the operator, because the job would start on volumes of different instants.
func (p *Planner) moveToFit(u *unit) *state.ChangePoolVolumes {
	f, last := u.volumes[0].Pool.LastFailover, u.volumes[0].Pool.LastMove
	if f == nil || u.split || f.To != u.nodeID() || time.Duration(p.date()-f.Time) > fitWithin {
		return nil
	}

	blocked := slices.ContainsFunc(u.users, func(user User) bool { return user.Job.Blocked != nil })
	idle := u.all(func(v *state.Volume) bool {
		return v.Pool.Current(v.Pool.Primary()) && len(p.snap.PrimaryUsers(v)) == 0
	})
	if !blocked || !idle || len(p.misfit(u, p.snap.Node(u.nodeID()))) == 0 {
		return nil
	}
	if !slices.ContainsFunc(u.users, func(user User) bool { return !p.startedSince(user, f) }) {
		return nil // the jobs have fitted, and are blocked for another reason, such as a reboot
	}
	if last != nil && last.Started > f.Time && !p.reachedDate(last.Ended+int64(retryDelay)) {
		return nil
	}

	target, _ := p.chooseTarget(u, p.targetsOf(u))
	if target == nil {
		return nil
	}
	p.used[target.ID] += addedMB(target.ID, u.volumes...)
	return p.command(state.PoolStartMove, target.ID, state.MoveToFit, u.volumes...)
}

// startedSince reports whether a user has started on the node that its volumes have failed over to.
func (p *Planner) startedSince(user User, f *state.PoolFailover) bool {
	for a := range p.snap.AllocsByJob(user.Job.Namespace, user.Job.ID) {
		same := a.TaskGroup == user.Group.Name && a.Index == user.Index
		if same && a.NodeID == f.To && p.snap.Date(a.CreateTime) >= f.Time && a.HasStarted() {
			return true
		}
	}
	return false
}

// replicaNodes returns the ready nodes with verified replicas of all volumes of a unit: first those that have them at
// one instant, then those with the most recent data.
func (p *Planner) replicaNodes(u *unit) (nodes []*state.Node) {
	first := u.volumes[0].Pool
	for _, m := range first.Replicas() {
		if u.all(func(v *state.Volume) bool { return p.copyOn(v, m.NodeID).Intact() }) {
			nodes = append(nodes, p.snap.Node(m.NodeID))
		}
	}
	slices.SortStableFunc(nodes, func(a, b *state.Node) int {
		x, y := first.Member(a.ID), first.Member(b.ID)
		return order.Prefer(x.Newer(y), y.Newer(x))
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
	p.used[target.ID] += addedMB(target.ID, u.volumes...)
	return p.command(state.PoolRelocate, target.ID, "", u.volumes...), ""
}

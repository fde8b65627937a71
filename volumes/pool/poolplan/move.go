package poolplan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
)

const (
	// sealTimeout limits the final transfer of a move, during which the volume's allocations are stopped.
	sealTimeout = 2 * time.Minute
	// syncPatience is how long a move may have run before an error of the target cancels it.
	syncPatience = time.Minute
	// retryDelay is how long a drain waits after a move that stopped allocations in vain.
	retryDelay = time.Minute
)

// advanceMove returns the next step of a unit with at least one volume that is moving.
func (p *Planner) advanceMove(u *unit) *state.ChangePoolVolumes {
	moving := u.where(func(v *state.Volume) bool { return v.Pool.Move != nil })
	move := slices.MinFunc(moving, func(a, b *state.Volume) int { // the latest request decides
		return cmp.Or(order.Prefer(a.Pool.Move.Cause != state.MoveFollows, b.Pool.Move.Cause != state.MoveFollows),
			cmp.Compare(b.Pool.Move.Started, a.Pool.Move.Started))
	}).Pool.Move
	inPhase := func(phase string) []*state.Volume {
		return u.where(func(v *state.Volume) bool {
			return v.Pool.Move != nil && v.Pool.Move.To == move.To && v.Pool.Move.Phase == phase
		})
	}
	target := p.snap.Node(move.To)
	// Once the target has everything, the move completes even if the primary has just died.
	if len(inPhase(state.MoveSealing)) == len(u.volumes) && p.hasArrived(u, target) {
		p.placer.Reserve(u.residents(), move.To)
		return p.command(state.PoolSwitch, "", "", u.volumes...)
	}
	if reason := cmp.Or(p.nodeObstacle(u, move), p.moveObstacle(u, move)); reason != "" {
		return p.command(state.PoolCancelMove, "", reason, moving...)
	}
	p.placer.Reserve(u.residents(), move.To)
	rest := u.where(func(v *state.Volume) bool { return v.Pool.Move == nil || v.Pool.Move.To != move.To })
	switch syncing, stopping := inPhase(state.MoveSyncing), inPhase(state.MoveStopping); {
	case p.fault(u) != "" || target.Status != state.NodeStatusReady: // a node that is only disconnected may return
	case u.converting():
	case len(rest) > 0:
		p.used[move.To] += addedMB(move.To, rest...)
		return p.command(state.PoolStartMove, move.To, state.MoveFollows, rest...)
	case len(syncing) > 0:
		if len(u.following) == 0 && caughtUp(syncing) && p.mayStop(u) {
			return p.command(state.PoolFreeze, "", "", syncing...)
		}
	case len(stopping) > 0 && !u.any(func(v *state.Volume) bool { return len(p.snap.PrimaryUsers(v)) > 0 }):
		return p.command(state.PoolSeal, "", "", stopping...)
	}
	return nil
}

// hasArrived reports whether a target, which may be nil, is ready and has the final state of all volumes of a unit.
func (p *Planner) hasArrived(u *unit, target *state.Node) bool {
	isFinal := func(v *state.Volume) bool { return v.Pool.Transferred() && len(p.snap.PrimaryUsers(v)) == 0 }
	return target != nil && target.Status == state.NodeStatusReady && u.all(isFinal)
}

func caughtUp(volumes []*state.Volume) bool {
	return !slices.ContainsFunc(volumes, func(v *state.Volume) bool {
		target := v.Pool.Member(v.Pool.Move.To)
		return !v.Pool.Current(target) || !target.Status.CaughtUp || target.Status.Problem != ""
	})
}

// mayStop reports whether the unit's allocations may be stopped now. The budget does not reflect the decisions of this
// call, so each job gets one.
func (p *Planner) mayStop(u *unit) bool {
	running := slices.DeleteFunc(slices.Clone(u.users), func(user User) bool { return user.Alloc == nil })
	mustWait := func(user User) bool { return p.frozen[order.KeyOf(user.Job)] || !p.placer.MayStop(user) }
	if slices.ContainsFunc(running, mustWait) {
		return false
	}
	for _, user := range running {
		p.frozen[order.KeyOf(user.Job)] = true
	}
	return true
}

// nodeObstacle returns why the condition of one of its two nodes ends a move, or "".
func (p *Planner) nodeObstacle(u *unit, move *state.PoolMove) string {
	from, to := p.snap.Node(move.From), p.snap.Node(move.To)
	syncing := move.Phase == state.MoveSyncing
	switch {
	case to == nil:
		return "the target node has left the cluster"
	case to.Status == state.NodeStatusDown || to.Status != state.NodeStatusReady && !syncing:
		return fmt.Sprintf("the target node %s is %s", to.Name, to.Status)
	case to.Eligibility != state.NodeEligible:
		return fmt.Sprintf("the target node %s is ineligible", to.Name)
	case p.fault(u) != "" && (from == nil || from.Status != state.NodeStatusDisconnected):
		return p.fault(u)
	case move.Cause == state.MoveByDrain && from.Drain == nil && syncing:
		return "the drain was canceled"
	}
	return ""
}

// moveObstacle returns why a move between two usable nodes cannot complete, or "".
func (p *Planner) moveObstacle(u *unit, move *state.PoolMove) string {
	to := p.snap.Node(move.To)
	if to == nil || to.Status != state.NodeStatusReady {
		return ""
	}
	if move.Cause == state.MoveFollows {
		return "the move of another volume of its allocation was canceled"
	}
	for _, v := range u.volumes {
		m, target := v.Pool.Move, v.Pool.Member(move.To)
		switch {
		case !v.Pool.Created && v.Conversion == nil:
			return fmt.Sprintf("volume %q of the same allocation has not been created yet", v.Name)
		case m == nil || m.To != move.To:
		case m.Phase == state.MoveSealing && p.reachedDate(m.Sealed+int64(sealTimeout)):
			return cmp.Or(v.Pool.Primary().Status.Problem, target.Status.Problem,
				fmt.Sprintf("the final transfer took longer than %s", sealTimeout))
		case m.Phase == state.MoveSyncing && target.Status.Problem != "" &&
			p.reachedDate(m.Started+int64(syncPatience)):
			return fmt.Sprintf("node %s cannot replicate it: %s", to.Name, target.Status.Problem)
		}
	}
	if rejections := p.rejections(u, to); len(rejections) > 0 {
		return fmt.Sprintf("node %s cannot take the volume and its allocations: %s", to.Name,
			strings.Join(rejections, "; "))
	}
	return ""
}

// rejections returns why a node cannot take the unit's volumes and allocations.
func (p *Planner) rejections(u *unit, n *state.Node) []string {
	reason := p.poolRejection(n, slices.Concat(u.volumes, u.following)...)
	switch {
	case reason == "":
		return p.placer.Rejections(u.residents(), u.keys(), n.ID)
	case n.TakesWork():
		return append(p.placer.Rejections(u.residents(), u.keys(), n.ID), reason)
	}
	return []string{reason}
}

// drain starts to move a unit off a draining node. Otherwise it returns why it cannot, or "" if it need not yet.
func (p *Planner) drain(u *unit) (cmd *state.ChangePoolVolumes, obstacle string) {
	if p.snap.Node(u.nodeID()).Drain == nil {
		return nil, ""
	}
	if slices.ContainsFunc(u.users, func(user User) bool {
		return user.Alloc != nil && state.RunsToEnd(user.Job.Type)
	}) {
		return nil, "" // a drain lets batch allocations finish
	}
	if u.split {
		return nil, "its allocation also uses a volume on another node, which may be of a different time; check " +
			"the data, and move it with `drover volume move`"
	}
	for _, v := range u.volumes {
		last := v.Pool.LastMove
		if last != nil && last.Problem != "" && last.Stopped != 0 && !p.reachedDate(last.Ended+int64(retryDelay)) {
			return nil, fmt.Sprintf("the last move failed and will be retried: %s", last.Problem)
		}
	}
	target, obstacle := p.chooseTarget(u, p.targetsOf(u))
	if target == nil {
		return nil, obstacle
	}
	p.used[target.ID] += addedMB(target.ID, u.volumes...)
	return p.command(state.PoolStartMove, target.ID, state.MoveByDrain, u.volumes...), ""
}

// targetsOf returns the nodes that could become the unit's primary, best first: those that have not just failed as a
// target, then those with replicas, then those with the most free capacity.
func (p *Planner) targetsOf(u *unit) []*state.Node {
	var nodes []*state.Node
	for n := range p.snap.PresentNodes() {
		if n.ID != u.nodeID() && p.inScope(u, n) {
			nodes = append(nodes, n)
		}
	}
	failed := func(n *state.Node) bool {
		return u.any(func(v *state.Volume) bool {
			m, last := v.Pool.Member(n.ID), v.Pool.LastMove
			return m != nil && m.Status.Problem != "" || last != nil && last.To == n.ID && last.Problem != ""
		})
	}
	replicas := func(n *state.Node) int {
		return len(u.where(func(v *state.Volume) bool { m := v.Pool.Member(n.ID); return m != nil && m.Verified() }))
	}
	slices.SortStableFunc(nodes, func(a, b *state.Node) int {
		return cmp.Or(order.Prefer(!failed(a), !failed(b)), cmp.Compare(replicas(b), replicas(a)),
			cmp.Compare(p.free(b), p.free(a)))
	})
	return nodes
}

func (p *Planner) free(n *state.Node) int64 { return n.Resources.PoolMB - p.used[n.ID] }

// chooseTarget reserves the first node that can take a unit. If there is none, it describes the closest fit.
func (p *Planner) chooseTarget(u *unit, nodes []*state.Node) (target *state.Node, obstacle string) {
	var closest *state.Node
	var reasons []string
	for _, n := range nodes {
		rejections := p.rejections(u, n)
		if len(rejections) == 0 {
			p.placer.Reserve(u.residents(), n.ID)
			return n, ""
		}
		if closest == nil ||
			cmp.Or(order.Prefer(n.TakesWork(), closest.TakesWork()), len(rejections)-len(reasons)) < 0 {
			closest, reasons = n, rejections
		}
	}
	if closest == nil {
		return nil, "no other node is in its node pool and datacenters"
	}
	return nil, fmt.Sprintf("no node fits; the closest is %s: %s", closest.Name, strings.Join(reasons, "; "))
}

// DelaysDrain reports whether the drain of a node must continue for the sake of its volumes. A move is always awaited.
// Until the deadline, so are primaries that cannot move yet and replicas whose replacement is under way.
func (p *Planner) DelaysDrain(n *state.Node) bool {
	overdue := n.Drain.Deadline != 0 && n.Drain.Deadline <= p.now
	for _, u := range p.units {
		switch {
		case u.volumes[0].Deleted:
		case u.nodeID() == n.ID && u.moving():
			return true
		case p.fault(u) != "":
		case u.nodeID() == n.ID && (!overdue || p.next(u) != nil):
			return true
		case !overdue && u.any(func(v *state.Volume) bool { return p.replacesReplica(u, v, n.ID) }):
			return true
		}
	}
	return p.convertsOn(n)
}

package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
	"github.com/drover-io/drover/volumes/locality"
)

const (
	// maxRebalanceMoves limits the size of a plan.
	maxRebalanceMoves = 1000
	// maxRebalanceSources limits the nodes that are evaluated for one move, because each costs a scan of the fleet.
	maxRebalanceSources = 3
	// minRebalanceGain is the improvement of the score that justifies a move, for a group with one allocation. It
	// corresponds to a difference in utilization of 5 to 10 percentage points.
	minRebalanceGain = 0.05
)

// PlanRebalance lists the allocations of the selected jobs that would score clearly higher on the node that their
// replacement would get. Each move accounts for the earlier ones.
//
// Only services move, and only while all allocations of their group are healthy. Bin packing is not a reason to move,
// because it would empty the node that was just added.
func (o Options) PlanRebalance(snap *state.Snapshot, selected func(*state.Job) bool, now int64) *state.RebalancePlan {
	p := newDryPass(snap, now, o.orDefault().Algorithm)
	plan := &state.RebalancePlan{Moves: []state.RebalanceMove{}, Skipped: []state.RebalanceSkip{}}
	for job := range snap.Jobs() {
		if job.Stop || job.Type != state.JobTypeService || !selected(job) {
			continue
		}
		diff := diffJob(snap, job, p.evacuations, now)
		var layout *jobLayout // shared by the job's groups, because distinct_hosts can span them
		for _, g := range diff.groups {
			if reason := g.whyNotRebalanced(diff); reason != "" {
				plan.Skipped = append(plan.Skipped, state.RebalanceSkip{
					Namespace: job.Namespace, JobID: job.ID, TaskGroup: g.spec.group.Name, Reason: reason,
				})
				continue
			}
			s := p.searchForGroup(job, g.spec.group.Name, "")
			if layout = cmp.Or(layout, s.layout); layout != s.layout {
				s = p.capacity.newSearch(s.spec, layout, s.algorithm)
			}
			plan.BinPacked = plan.BinPacked || s.algorithm == BinPack
			if plan.Truncated = !s.rebalance(plan, g, p.salt); plan.Truncated {
				return plan
			}
		}
	}
	return plan
}

// whyNotRebalanced returns why the group's allocations must stay where they are, or "" if they may move.
func (g *groupDiff) whyNotRebalanced(d *jobDiff) string {
	group := g.spec.group
	unsettled := func(s slot) bool { return len(s.live) != 1 || s.canary != nil || !d.healthy(s.live[0]) }
	switch surge, _ := group.Surge(); {
	case g.retained:
		return "it is being replaced by another group"
	case len(g.slots) == 0:
		return ""
	case group.KeepsData(), g.anyLive(imagevolume.Kept):
		return "it has local data"
	case locality.FollowsDocker(d.job, group) && locality.HasFixedAddress(group):
		return "its published ports would get another address"
	case g.inRollout && (g.status == state.RolloutRunning || g.status == state.RolloutPaused):
		return "a deployment is in progress"
	case len(g.replacements)+len(g.requests) > 0:
		return "allocations are being placed or replaced"
	case slices.ContainsFunc(g.slots, unsettled):
		return "not all its allocations are healthy"
	case surge == 0 && len(g.slots) == 1:
		return "its only allocation would have to stop before the replacement starts"
	}
	return ""
}

// rebalance adds the moves of one group to a plan. It reports false if the plan is full.
func (s *search) rebalance(plan *state.RebalancePlan, g *groupDiff, salt uint64) bool {
	s.layout.project = project{} // the user asks for moves, so no node is preferred for having run an allocation
	byNode := map[int][]*state.Alloc{}
	for i := range g.slots {
		a := g.slots[i].live[0]
		if pos := s.fleet.position(a.NodeID); pos >= 0 {
			byNode[pos] = append(byNode[pos], a)
		}
	}
	for len(byNode) > 0 {
		s.scanned, s.full = false, false
		to := s.find(&request{spec: s.spec, kind: requestSurge})
		if to < 0 {
			break
		}
		from, reason := s.bestSource(byNode, to)
		if from < 0 {
			break
		}
		if len(plan.Moves) == maxRebalanceMoves {
			return false
		}
		last := len(byNode[from]) - 1
		a, target := byNode[from][last], s.fleet.nodes[to].node
		byNode[from] = byNode[from][:last]
		if last == 0 {
			delete(byNode, from)
		}
		s.scanned = false
		s.allocate(to, salt)
		s.layout.add(a.TaskGroup, from, -1)
		s.addFree(from, allocResources(&a.Resources))
		plan.Moves = append(plan.Moves, state.RebalanceMove{
			AllocID: a.ID, Name: a.Name, Namespace: a.Namespace, JobID: a.JobID, TaskGroup: a.TaskGroup, Index: a.Index,
			FromID: a.NodeID, FromName: s.fleet.nodes[from].node.Name, ToID: target.ID, ToName: target.Name,
			Reason: reason,
		})
	}
	return true
}

// bestSource returns the node from which an allocation should move to the node at position to, and what improves. It
// returns -1 if no move is worthwhile. The search must have been scanned.
func (s *search) bestSource(byNode map[int][]*state.Alloc, to int) (from int, reason string) {
	var sources []scoredNode
	for pos := range byNode {
		if pos != to {
			sources = append(sources, scoredNode{pos: pos, score: s.balanceScore(pos)})
		}
	}
	slices.SortFunc(sources, func(a, b scoredNode) int {
		return cmp.Or(cmp.Compare(a.score, b.score), cmp.Compare(a.pos, b.pos))
	})
	for _, n := range sources[:min(len(sources), maxRebalanceSources)] {
		if reason := s.improvement(byNode[n.pos][0], n.pos, to); reason != "" {
			return n.pos, reason
		}
	}
	return -1, ""
}

// improvement compares two nodes for an allocation as if it were not placed yet. It returns the main advantage of the
// node at position to, or "" if that node is not clearly better.
func (s *search) improvement(a *state.Alloc, from, to int) string {
	used, fitBeside := allocResources(&a.Resources), s.scoreOf(fitScorer{}, from)
	s.layout.add(a.TaskGroup, from, -1)
	s.addFree(from, used)
	defer func() {
		s.layout.add(a.TaskGroup, from, 1)
		s.addFree(from, minus(resources{}, used))
	}()
	s.scan()
	var best scorer
	var bestGain, total float64
	for _, sc := range s.scorers {
		gain := s.scoreOf(sc, to) - s.scoreOf(sc, from)
		total += gain
		if gain > bestGain && s.balances(sc) {
			best, bestGain = sc, gain
		}
	}

	// The total must improve too, or the replacement would get the same node, before or after the stop.
	total -= max(0, fitBeside-s.scoreOf(fitScorer{}, from))
	if total <= 0 || s.balanceScore(to)-s.balanceScore(from) < minRebalanceGain*s.spec.fitWeight() {
		return ""
	}
	switch best.(type) {
	case antiAffinityScorer:
		return "fewer replicas share a node"
	case spreadScorer:
		return "closer to the job's spread"
	case affinityScorer, deviceScorer:
		return "matches the job's affinities better"
	case isolatedScorer:
		return "its node is cut off from the pod network"
	case flappingScorer:
		return "its node keeps disconnecting"
	}
	return "evens out the load"
}

// balances reports whether a scorer's result is a reason to move an allocation.
func (s *search) balances(sc scorer) bool {
	_, isFit := sc.(fitScorer)
	return !isFit || s.algorithm != BinPack
}

// balanceScore returns the part of a node's score that is a reason to move an allocation.
func (s *search) balanceScore(pos int) (sum float64) {
	for _, sc := range s.scorers {
		if s.balances(sc) {
			sum += s.scoreOf(sc, pos)
		}
	}
	return sum
}

// scoreOf returns one scorer's complete score for a node.
func (s *search) scoreOf(sc scorer, pos int) float64 {
	score := sc.score(s, pos)
	if ps, ok := sc.(peerScorer); ok {
		score += ps.sharedScore(s, s.peersOf(pos))
	}
	return score
}

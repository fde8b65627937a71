package sched

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
)

// A user runs a replicated database whose members must join one at a time, and marks its group as ordered. Its
// allocations start from the lowest index and stop from the highest.

// rejoinGrace is how long, in addition to min_healthy_time, an index of an ordered group that has run before waits for
// the previous index. The wait is limited because that index may need its peers to become healthy.
const rejoinGrace = 20 * time.Second

// gateOrderedStops withdraws the stops of surplus allocations in ordered groups, unless all higher indexes have
// stopped. An allocation on an unreachable node neither waits nor delays others.
func gateOrderedStops(d *jobDiff) {
	isOrdered := func(s stop) bool {
		if g := d.job.Group(s.alloc.TaskGroup); g != nil {
			return s.surplus && g.Ordered
		}
		return s.surplus && d.snap.Ordered(s.alloc) // the group was removed
	}
	if !slices.ContainsFunc(d.stops, isOrdered) {
		return
	}

	highest := map[string]int{}
	for a := range d.allocs() {
		if d.runsOnReachableNode(a) {
			highest[a.TaskGroup] = max(highest[a.TaskGroup], a.Index)
		}
	}
	d.stops = slices.DeleteFunc(d.stops, func(s stop) bool {
		return isOrdered(s) && d.runsOnReachableNode(s.alloc) && s.alloc.Index < highest[s.alloc.TaskGroup]
	})
}

// placeInOrder places the requests of an ordered group by ascending index, and delays those that must wait for a lower
// one. It reports whether they fit into the plan.
func (p *pass) placeInOrder(out *outcome, g *groupOutcome) bool {
	slices.SortStableFunc(g.requests, func(a, b request) int { return cmp.Compare(a.index, b.index) })

	starting := -1 // the index that this pass last placed or delayed
	explained := false
	for _, r := range g.requests {
		if reason := g.orderReason(out.diff, &r, starting); reason != "" {
			if explained { // the first reason covers all higher indexes
				reason = ""
			}
			g.waits.delay(waitForAlloc, reason, r)
			starting, explained = r.index, true
			continue
		}

		before := len(g.placed)
		if !p.placeBatch(out, g, []request{r}) {
			return false
		}
		if len(g.placed) > before {
			starting = r.index
		}
	}
	return true
}

// orderReason returns why a request must wait for the previous index, or "". starting is an index that is about to
// start.
func (g *groupDiff) orderReason(d *jobDiff, r *request, starting int) string {
	if r.index == 0 || slices.ContainsFunc(g.slots[r.index-1].live, d.healthy) {
		return ""
	}

	previous := &g.slots[r.index-1]
	reason := fmt.Sprintf("waits for %s to be healthy before it starts index %d",
		state.CopyName(d.job.ID, g.spec.group.Name, previous.index), r.index)
	if starting == previous.index {
		return reason
	}

	// A new member waits without a limit.
	if r.first && !d.snap.StartedBefore(d.job, g.spec.group, r.index) {
		if len(previous.live) > 0 && previous.live[0].Health == state.HealthUnhealthy {
			reason += "; it is unhealthy. If it needs its peers to become healthy, run the job once without ordered"
		}
		return reason
	}

	// One that has run before waits only while the previous one is starting, so that a lost quorum can recover.
	for _, a := range previous.live {
		if !d.unreachable[a] && !d.hasLasted(a.CreateTime, g.spec.group.Update.MinHealthyTime+rejoinGrace) {
			return reason
		}
	}
	return ""
}

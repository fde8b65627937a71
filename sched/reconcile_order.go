package sched

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// maxHoldReasons limits the number of waiting slots that a job's status explains.
const maxHoldReasons = 3

// rejoinGrace is how long, in addition to min_healthy_time, an index of an ordered group that has run before waits for
// the previous index. The wait is limited because that index may need its peers to become healthy.
const rejoinGrace = 20 * time.Second

// heldRequest is a request that waits for another allocation of its group.
type heldRequest struct {
	reason  string // such as "waits for web.db[0] to be healthy before it starts index 1"; "" if an earlier one has it
	blocked bool   // the wait can last until a user acts
}

// noteExclusive records an allocation that may keep a singleton out of its slot, or that is a singleton itself.
func (g *groupDiff) noteExclusive(d *jobDiff, s *slot, a *state.Alloc) {
	if d.snap.Excludes(a, g.spec.group) || g.stable != nil && d.snap.Excludes(a, g.stable.group) {
		s.exclusive = append(s.exclusive, a)
	}
}

// excludedBy returns an allocation that must stop or be fenced before a request is placed, or nil.
func (g *groupDiff) excludedBy(d *jobDiff, r *request) *state.Alloc {
	if g.system != nil {
		return nil
	}
	for _, a := range g.slots[r.index].exclusive {
		if d.snap.Excludes(a, r.spec.group) {
			return a
		}
	}
	return nil
}

// holdSingletons removes the requests whose slot has an allocation that they must not overlap with.
func (p *pass) holdSingletons(out *outcome, g *groupOutcome) {
	d := out.diff
	g.requests = slices.DeleteFunc(g.requests, func(r request) bool {
		a := g.excludedBy(d, &r)
		switch {
		case a == nil:
			return false
		case a == r.stopping:
			g.fitsInPlaceOf(r.spec, a)
			g.awaitingStop = append(g.awaitingStop, r)
		case a == r.stop && r.kind == requestOutdated && !p.stopHelps(g, r.replacement(), true):
			g.unplaced = append(g.unplaced, r)
		case a == r.stop && r.kind == requestOutdated:
			g.stopFirst = append(g.stopFirst, r)
			p.builder.stop(d.job, []stop{{a, r.description}})
		default:
			g.held = append(g.held, d.heldBy(&r, a))
		}
		return true
	})
}

// heldBy describes a request that waits for an allocation that it must not overlap with.
func (d *jobDiff) heldBy(r *request, a *state.Alloc) heldRequest {
	h := heldRequest{}
	switch status := d.snap.ClientStatus(a); {
	case status != state.ClientLost && status != state.ClientUnknown:
		h.reason = fmt.Sprintf("waits for %s on node %s to stop, because a singleton never runs twice", a.Name,
			a.NodeName)
		if h.blocked = r.canary || a.Canary; h.blocked {
			h.reason += "; remove canary from the update block for this update"
		}
	case a.Singleton:
		h.reason = fmt.Sprintf("waits for the lease of %s on node %s to expire", a.Name, a.NodeName)
	default:
		h.blocked = true
		h.reason = fmt.Sprintf("waits for %s, which has no lease and may still be running on node %s; bring the node "+
			"back or, once it is powered off, run: %s", a.Name, a.NodeName,
			suggest.Command("node lost", "", a.NodeName))
	}
	return h
}

// placeInOrder places the requests of an ordered group by ascending index, and holds those that must wait for a lower
// one. It reports whether they fit into the plan.
func (p *pass) placeInOrder(out *outcome, g *groupOutcome) bool {
	d, reqs := out.diff, g.requests
	slices.SortStableFunc(reqs, func(a, b request) int { return cmp.Compare(a.index, b.index) })
	starting := -2 // the index that this pass last placed or held
	explained := false
	for _, r := range reqs {
		reason := ""
		if r.index > 0 {
			reason = g.orderReason(d, &r, starting == r.index-1)
		}
		if reason != "" {
			if explained {
				reason = ""
			}
			g.held = append(g.held, heldRequest{reason: reason})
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

// orderReason returns why a request must wait for the previous index, or "". imminent is set if that index is about to
// start. A new index waits until the previous one is healthy. One that has run before waits only while the previous one
// is starting, so that a group whose members need a quorum can recover.
func (g *groupDiff) orderReason(d *jobDiff, r *request, imminent bool) string {
	previous := &g.slots[r.index-1]
	if slices.ContainsFunc(previous.live, d.healthy) {
		return ""
	}
	reason := fmt.Sprintf("waits for %s to be healthy before it starts index %d",
		d.allocName(g.spec.group.Name, previous.index), r.index)
	if imminent {
		return reason
	}
	if r.first && !d.snap.StartedBefore(d.job, g.spec.group, r.index) {
		if len(previous.live) > 0 && previous.live[0].Health == state.HealthUnhealthy {
			reason += "; it is unhealthy. If it needs its peers to become healthy, run the job once without ordered"
		}
		return reason
	}
	for _, a := range previous.live {
		due := a.CreateTime + int64(g.spec.group.Update.MinHealthyTime+rejoinGrace)
		if due > d.now && !d.unreachable[a] {
			d.due = earlier(d.due, due)
			return reason
		}
	}
	return ""
}

// heldReasons returns why requests of the group are held.
func (g *groupOutcome) heldReasons() (reasons []string) {
	for _, h := range g.held {
		if h.reason != "" && len(reasons) < maxHoldReasons {
			reasons = append(reasons, h.reason)
		}
	}
	return reasons
}

// blockedHolds returns the held requests that count as unplaced.
func (g *groupOutcome) blockedHolds() []heldRequest {
	return slices.DeleteFunc(slices.Clone(g.held), func(h heldRequest) bool { return !h.blocked })
}

// stopInOrder withdraws the stops of surplus allocations in ordered groups, unless all higher indexes have stopped. An
// allocation on an unreachable node neither waits nor delays others.
func (d *jobDiff) stopInOrder() {
	if len(d.orderedSurplus) == 0 {
		return
	}
	highest := map[string]int{}
	for a := range d.snap.AllocsByJob(d.job.Namespace, d.job.ID) {
		if d.runsOnReachableNode(a) {
			highest[a.TaskGroup] = max(highest[a.TaskGroup], a.Index)
		}
	}
	d.stops = slices.DeleteFunc(d.stops, func(s stop) bool {
		a := s.alloc
		return d.orderedSurplus[a] && d.runsOnReachableNode(a) && a.Index < highest[a.TaskGroup]
	})
}

// noteOrderedSurplus records a surplus allocation if its group is ordered.
func (d *jobDiff) noteOrderedSurplus(a *state.Alloc) {
	if g := d.job.Group(a.TaskGroup); g != nil && !g.Ordered || g == nil && !d.snap.Ordered(a) {
		return
	}
	if d.orderedSurplus == nil {
		d.orderedSurplus = map[*state.Alloc]bool{}
	}
	d.orderedSurplus[a] = true
}

func (d *jobDiff) runsOnReachableNode(a *state.Alloc) bool {
	status := d.snap.ClientStatus(a)
	return status == state.ClientPending || status == state.ClientRunning
}

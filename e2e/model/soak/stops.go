package soak

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	// maxSampleGap is the longest time between two samples that are compared. In a longer one, a successor may have
	// become ready and failed again.
	maxSampleGap = 3 * time.Second
	// placeWithin is how long a slot may stay empty after its allocation has exited to make way for a successor.
	placeWithin = 15 * time.Second
)

// stopWatcher checks I45 during one round, by comparing consecutive samples of each service's allocations: the last
// working allocation is stopped only if its successor cannot run beside it, and that successor is then placed. This
// includes an allocation that keeps working on a node that is cut off.
type stopWatcher struct {
	last     map[*job]stopSample
	wasReady map[string]bool // IDs of the processes whose allocation the API has listed as ready
	vacated  map[*job][]vacatedSlot
}

// stopCounts counts the stops of working allocations that I45 has checked, for the summary.
type stopCounts struct{ covered, first atomic.Int32 }

// stopSample is one observation of a job.
type stopSample struct {
	at      time.Time
	allocs  []api.AllocListItem
	answers map[string]Process // the processes that pass their check, by allocation ID
}

// vacatedSlot is a slot whose allocation was stopped before its successor was placed.
type vacatedSlot struct {
	stopped api.AllocListItem
	exited  time.Time // zero while it is stopping
}

func newStopWatcher() *stopWatcher {
	return &stopWatcher{last: map[*job]stopSample{}, wasReady: map[string]bool{}, vacated: map[*job][]vacatedSlot{}}
}

func (w *stopWatcher) check(ctx context.Context, m *model) error {
	for _, j := range m.jobs {
		if !isService(j) {
			continue
		}
		now, err := m.sampleStops(ctx, j)
		if err != nil {
			continue // a fault has made the API unreachable
		}

		before := w.last[j]
		w.last[j] = now
		if j.budget.lowestCount() == 0 { // a user has stopped the job in this round
			continue
		}
		if err := w.checkJob(ctx, m, j, before, now); err != nil {
			return fmt.Errorf("I45: %w", err)
		}
	}
	return nil
}

func (b *budget) lowestCount() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.count
}

func (m *model) sampleStops(ctx context.Context, j *job) (stopSample, error) {
	s := stopSample{at: time.Now(), answers: map[string]Process{}}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()

	err := m.try(ctx, func(ctx context.Context, c *api.Client) (err error) {
		s.allocs, _, err = c.JobAllocations(ctx, j.id, j.query())
		return err
	})
	for _, p := range m.processesOf(j) {
		if _, err := p.request(ctx, http.MethodGet, "/health"); err == nil {
			s.answers[p.allocID()] = p
		}
	}
	return s, err
}

func (w *stopWatcher) checkJob(ctx context.Context, m *model, j *job, before, now stopSample) error {
	for _, a := range now.allocs {
		if p, ok := now.answers[a.ID]; ok && a.Ready {
			w.wasReady[p.ID] = true
		}
	}

	for _, a := range before.allocs {
		p, answered := before.answers[a.ID]
		isCutOff := a.ClientStatus == state.ClientLost && w.wasReady[p.ID]
		worked := answered && a.DesiredStatus == state.DesiredRun && (a.Ready || isCutOff)
		isStopped := slices.ContainsFunc(now.allocs, func(b api.AllocListItem) bool {
			return b.ID == a.ID && b.DesiredStatus == state.DesiredStop
		})
		if !worked || !isStopped || a.Canary || time.Since(before.at) > maxSampleGap {
			continue
		}

		if err := w.checkStop(ctx, m, j, a, p, otherReadySlots(a, before, now)); err != nil {
			return err
		}
	}
	return w.checkSuccessors(m, j, now)
}

// otherReadySlots returns the indexes that have a working allocation other than a in one of the samples.
func otherReadySlots(a api.AllocListItem, samples ...stopSample) map[int]bool {
	slots := map[int]bool{}
	for _, s := range samples {
		for _, b := range s.allocs {
			if _, answers := s.answers[b.ID]; b.ID != a.ID && (b.Ready || answers) {
				slots[b.Index] = true
			}
		}
	}
	return slots
}

// checkStop checks the stop of a working allocation. withinBudget checks how many replicas an update leaves.
func (w *stopWatcher) checkStop(
	ctx context.Context, m *model, j *job, a api.AllocListItem, p Process, ready map[int]bool,
) error {
	// Fencing and the deadline of a drain stop an allocation regardless. Both happen only on a disrupted node.
	stopsFirst := j.ordered || !isReplicated(j) || j.namespace == secondNamespace // for its data, or for the quota
	if m.isDisrupted(p.Node) && (stopsFirst || m.mayBeDrained(ctx, a.NodeID)) {
		return nil
	}

	switch {
	case len(ready) > 0:
		m.stops.covered.Add(1)
	case stopsFirst && a.Index < j.budget.lowestCount():
		w.vacated[j] = append(w.vacated[j], vacatedSlot{stopped: a})
	case !stopsFirst:
		return fmt.Errorf("%s was stopped while it worked, and no other allocation was ready", m.describe(p))
	}
	return nil
}

func (m *model) mayBeDrained(ctx context.Context, nodeID string) bool {
	drained := true
	err := m.try(ctx, func(ctx context.Context, c *api.Client) error {
		n, _, err := c.Node(ctx, nodeID, api.QueryOptions{})
		drained = err == nil && n.Eligibility != state.NodeEligible
		return err
	})
	return drained || err != nil
}

// checkSuccessors checks that each allocation that was stopped first gets a successor. A fault may take its node away.
func (w *stopWatcher) checkSuccessors(m *model, j *job, now stopSample) error {
	var open []vacatedSlot
	for _, v := range w.vacated[j] {
		a := v.stopped
		hasSuccessor := slices.ContainsFunc(now.allocs, func(b api.AllocListItem) bool {
			return b.Index == a.Index && b.CreateIndex > a.CreateIndex
		})
		if hasSuccessor {
			m.stops.first.Add(1)
			continue
		}

		isStopping := slices.ContainsFunc(now.allocs, func(b api.AllocListItem) bool {
			return b.ID == a.ID && active(b)
		})
		if v.exited.IsZero() && !isStopping {
			v.exited = now.at
		}

		isLate := !v.exited.IsZero() && now.at.Sub(v.exited) > placeWithin
		if isLate && !m.anyDisrupted() {
			return fmt.Errorf("%s %.8s was stopped for a successor, which is not placed after %s", a.Name, a.ID,
				placeWithin)
		}
		open = append(open, v)
	}

	w.vacated[j] = open
	return nil
}

func (m *model) anyDisrupted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.nodes, func(n *node) bool { return n.disrupted })
}

package soak

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// monitorInterval is the time between two calls of a monitor.
const monitorInterval = 400 * time.Millisecond

// A monitor is called repeatedly throughout a round, concurrently with operations and faults. An error fails the test
// immediately.
type monitor func(ctx context.Context, m *model) error

func monitors() []monitor {
	return []monitor{withinBudget, singleWriter, singleHolder, withinQuota, noPlaintext, sleeperResponds, withinBounds,
		loadSucceeds, ledgerHasOneWriter, oneJournalWriter, newStopWatcher().check}
}

// budget is the disruption budget of a service: the number of allocations that must be available during a round.
type budget struct {
	mu       sync.Mutex
	count    int             // the job's lowest count in this round
	exempted map[string]bool // indexes of allocations that a fault or `alloc restart` may have taken out of service
}

func (b *budget) reset(count int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.count, b.exempted = count, map[string]bool{}
}

func (b *budget) lower(count int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.count = min(b.count, count)
}

func (b *budget) exempt(p Process) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.exempted[p.Env["NOMAD_ALLOC_INDEX"]] = true
}

func (b *budget) floor() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.count - maxParallel - len(b.exempted)
}

// exemptDisrupted exempts the allocations on disrupted nodes from their budgets.
func (m *model) exemptDisrupted() {
	for _, p := range m.cluster.Processes() {
		for _, j := range m.jobs {
			if j.isMainProcess(p) && m.isDisrupted(p.Node) {
				j.budget.exempt(p)
			}
		}
	}
}

// withinBudget checks I8. Sampling is not atomic, so an allocation counts as unavailable only if it is unavailable in
// two samples.
func withinBudget(ctx context.Context, m *model) error {
	m.exemptDisrupted()
	for _, j := range m.jobs {
		if !isService(j) || j.budget.floor() <= 0 {
			continue
		}
		available, unavailable := map[string]bool{}, map[string]string{}
		for sample := 0; sample < 2 && len(available) < j.budget.floor(); sample++ {
			m.sampleAvailable(ctx, j, available, unavailable)
		}
		if floor := j.budget.floor(); len(available) < floor && ctx.Err() == nil {
			return fmt.Errorf("I8: job %s has %d available allocations %v, its budget requires %d; unavailable: %v",
				j.id, len(available), slices.Sorted(maps.Keys(available)), floor, unavailable)
		}
	}
	return nil
}

// sampleAvailable adds to available the allocations that are ready and registered in their service, and records in
// unavailable why each of the others is not. While the API is unreachable, only the process is checked.
func (m *model) sampleAvailable(ctx context.Context, j *job, available map[string]bool, unavailable map[string]string) {
	apiCtx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	registrations, apiErr := m.registrations(apiCtx, j)
	reasons := map[string]string{}
	for _, r := range registrations {
		reasons[r.AllocID] = r.Why
	}
	for _, p := range m.processesOf(j) {
		if reason, listed := reasons[p.allocID()]; apiErr == nil && (!listed || reason != "") {
			unavailable[m.describe(p)] = "not registered: " + reason
		} else if _, err := p.request(ctx, http.MethodGet, "/health"); err != nil {
			unavailable[m.describe(p)] = err.Error()
		} else {
			available[m.describe(p)] = true
		}
	}
}

// singleHolder checks I19 for every singleton, whose processes have a fencing token.
func singleHolder(_ context.Context, m *model) error {
	holders := map[string]Process{}
	for _, p := range m.cluster.Processes() {
		if p.Env["DROVER_FENCE_TOKEN"] == "" {
			continue
		}
		name := p.Env["NOMAD_NAMESPACE"] + "/" + p.Env["NOMAD_ALLOC_NAME"]
		if o, held := holders[name]; held && o.allocID() != p.allocID() && m.stillRun(o, p) {
			return fmt.Errorf("I19: singleton %s runs twice: %s and %s", name, m.describe(o), m.describe(p))
		}
		holders[name] = p
	}
	return nil
}

// stillRun reports whether a second sample has all of the processes, because sampling is not atomic.
func (m *model) stillRun(processes ...Process) bool {
	again := m.cluster.Processes()
	return !slices.ContainsFunc(processes, func(p Process) bool {
		return !slices.ContainsFunc(again, func(o Process) bool { return o.ID == p.ID })
	})
}

// singleWriter checks the part of I9 that holds at all times. It also stores a record through every writer that it
// finds.
func singleWriter(ctx context.Context, m *model) error {
	db := m.job("db")
	writers := m.processesOf(db)
	if len(writers) > 1 { // sampling is not atomic, so confirm that both are still running
		again := m.processesOf(db)
		both := slices.DeleteFunc(slices.Clone(writers), func(p Process) bool {
			return !slices.ContainsFunc(again, func(o Process) bool { return o.ID == p.ID })
		})
		if len(both) > 1 {
			return fmt.Errorf("I9: the volume has two writers: %s and %s", m.describe(both[0]), m.describe(both[1]))
		}
	}
	for _, p := range writers {
		record := strconv.FormatInt(time.Since(m.startTime).Milliseconds(), 10) + "ms"
		if _, err := p.request(ctx, http.MethodPut, "/records/"+record); err == nil {
			m.mu.Lock()
			m.records = append(m.records, entry{name: record, acked: time.Now()})
			m.mu.Unlock()
		}
	}
	return nil
}

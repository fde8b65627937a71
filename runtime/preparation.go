package runtime

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// A preparation counts as failed once a variable has been missing for missingGrace, or attempts have kept failing for
// failureGrace.
const (
	missingGrace = 5 * time.Second
	failureGrace = 15 * time.Second
)

// PrepareOrder is a state.Preparation, with its placeholder allocation.
type PrepareOrder struct {
	Assigned
	Status state.PreparationStatus // as the servers have stored it
}

// preparation is the work on a PrepareOrder. It exists only in memory. Runner.mu guards all fields but a.
type preparation struct {
	a      *alloc // has no directory, and is never reported
	cancel func() // nil until the work has started

	status, stored state.PreparationStatus
	downloads      map[string]string // those that advance, by task
}

// Prepare sets the allocations whose images the node pulls and whose secrets it resolves, without starting them. It
// cancels the work on any others. It returns immediately, and Reports signals when Prepared has a result.
func (r *Runner) Prepare(orders []PrepareOrder) {
	r.mu.Lock()
	defer r.mu.Unlock()

	next := map[string]*preparation{}
	for _, o := range orders {
		if err := o.validate(); err != nil {
			r.log.Error("refusing to prepare an invalid allocation", "error", err)
			continue
		}

		p := r.preparations[o.Alloc.ID]
		if p == nil {
			p = newPreparation(r, o)
			r.wake()
		}
		next[p.a.id], p.stored = p, o.Status
		if p.status != p.stored {
			r.signalReport()
		}
	}

	for id, p := range r.preparations {
		if next[id] == nil && p.cancel != nil {
			p.cancel()
		}
	}
	r.preparations = next
}

// Prepared returns the status of up to MaxReport preparations that differs from the one in their orders, by ID.
func (r *Runner) Prepared() map[string]state.PreparationStatus {
	r.mu.Lock()
	defer r.mu.Unlock()

	changed := map[string]state.PreparationStatus{}
	for id, p := range r.preparations {
		if p.status != p.stored && len(changed) < MaxReport {
			changed[id] = p.status
		}
	}
	return changed
}

func newPreparation(r *Runner, o PrepareOrder) *preparation {
	a := newAlloc(r, o.Alloc.ID)
	a.rec = newRecord(o.Assigned, &r.cfg)
	a.preparation = &preparation{a: a, status: o.Status, downloads: map[string]string{}}
	a.preparation.status.Download = "" // that of an earlier agent process
	for name := range a.rec.Tasks {
		a.rec.setTask(name, func(tr *taskRecord) { tr.APISocket = r.taskAPI != nil })
	}
	return a.preparation
}

// dispatchPreparations starts a goroutine for each new preparation. The caller must hold r.mu.
func (r *Runner) dispatchPreparations(ctx context.Context, wg *sync.WaitGroup) {
	for _, p := range r.preparations {
		if p.cancel == nil {
			ctx, cancel := context.WithCancel(ctx)
			p.cancel = cancel
			wg.Go(func() { p.run(ctx) })
		}
	}
}

// run makes attempts until one succeeds or ctx is canceled.
func (p *preparation) run(ctx context.Context) {
	start := time.Now()
	for attempt := 0; ; attempt++ {
		err := p.attempt(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			p.setStatus(state.PreparationStatus{Ready: true})
			return
		}

		grace := failureGrace
		if errors.Is(err, templates.ErrMissing) {
			grace = missingGrace
		}
		persists := time.Since(start) >= grace
		p.setStatus(state.PreparationStatus{
			Error: truncateMessage(err.Error(), maxMessage), Failed: persists || errors.Is(err, ErrNotRetryable),
		})
		if pause.For(ctx, retryDelay(attempt)) != nil {
			return
		}
	}
}

// attempt prepares all tasks concurrently, and returns the first error.
func (p *preparation) attempt(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var wg sync.WaitGroup
	for _, t := range p.a.record().group().Tasks {
		wg.Go(func() {
			if err := p.a.checkStart(ctx, t.Name); err != nil {
				cancel(err)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// reportDownload puts the state of a task's download in the status.
func (p *preparation) reportDownload(task string, r downloadReport) {
	text := truncateMessage(p.a.secrets.hide(fmt.Sprintf("task %q: %s", task, r.text)), maxMessage)
	p.a.r.mu.Lock()
	defer p.a.r.mu.Unlock()
	if p.status.Ready {
		return
	}

	delete(p.downloads, task)
	if r.cause == cause.DownloadAdvancing {
		p.downloads[task], p.status = text, state.PreparationStatus{} // an earlier error has passed
	} else if r.isError && p.status.Error == "" {
		p.status.Error = text
	}

	p.status.Download = ""
	if len(p.downloads) > 0 {
		p.status.Download = slices.Min(slices.Collect(maps.Values(p.downloads)))
	}
	if p.status != p.stored {
		p.a.r.signalReport()
	}
}

func (p *preparation) setStatus(status state.PreparationStatus) {
	p.a.r.mu.Lock()
	defer p.a.r.mu.Unlock()
	p.status = status
	p.a.r.signalReport()
}

// allocsAndPlaceholders returns the node's allocations and those that it prepares. The caller must hold r.mu.
func (r *Runner) allocsAndPlaceholders() []*alloc {
	all := slices.Collect(maps.Values(r.allocs))
	for _, p := range r.preparations {
		all = append(all, p.a)
	}
	return all
}

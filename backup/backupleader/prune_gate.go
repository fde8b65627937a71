package backupleader

import (
	"context"
	"errors"
	"sync"
)

var errRestoring = errors.New("a restore is in progress")

// pruneGate keeps deletions away from restores, which take no lock in the repository. Restores have priority.
type pruneGate struct {
	running sync.Mutex // held during run

	mu     sync.Mutex
	paused int
	cancel context.CancelCauseFunc // of the latest run
}

// pause interrupts any deletion, and prevents others until resume is called.
func (g *pruneGate) pause() (resume func()) {
	g.mu.Lock()
	g.paused++
	if g.cancel != nil {
		g.cancel(errRestoring)
	}
	g.mu.Unlock()

	g.running.Lock()
	defer g.running.Unlock()
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.paused--
	}
}

// run calls work unless the gate is paused. Being skipped or interrupted is not an error.
func (g *pruneGate) run(ctx context.Context, work func(context.Context) error) error {
	g.running.Lock()
	defer g.running.Unlock()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	g.mu.Lock()
	paused := g.paused > 0
	g.cancel = cancel
	g.mu.Unlock()
	if paused {
		return nil
	}

	if err := work(ctx); err != nil && !errors.Is(context.Cause(ctx), errRestoring) {
		return err
	}
	return nil
}

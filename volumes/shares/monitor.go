package shares

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/pause"
)

const (
	probeInterval = 15 * time.Second
	maxProbes     = 16 // at a time, for each namespace
	maxProblems   = 3  // that Problem describes
)

// Problem describes the mounted shares that do not work, or returns "".
func (b *Backend) Problem() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.problem
}

// Run probes the mounted shares until ctx is canceled.
func (b *Backend) Run(ctx context.Context) error {
	for {
		if err := pause.For(ctx, probeInterval); err != nil {
			return err
		}
		problem := b.probeAll(ctx)
		if ctx.Err() != nil || problem == b.Problem() {
			continue
		}
		b.mu.Lock()
		b.problem = problem
		b.mu.Unlock()
		b.cfg.Changed()
	}
}

// probeAll probes each share and describes the failures. Shares that get no turn within probeInterval are left to
// later rounds, so that the silent servers of one namespace cannot prolong a round.
func (b *Backend) probeAll(ctx context.Context) string {
	records := b.snapshot()
	b.round++
	turns, cancel := context.WithTimeout(ctx, probeInterval)
	defer cancel()

	var mu sync.Mutex
	var problems []string
	var slots limit.Queue[string]
	var wg sync.WaitGroup
	for _, dirs := range b.mounted(records) {
		wg.Go(func() {
			release, err := slots.Acquire(turns, records[dirs[0]].Use.Namespace, maxProbes)
			if err != nil {
				return
			}
			defer release()

			if err := b.probe(ctx, records, dirs); err != nil {
				mu.Lock()
				defer mu.Unlock()
				problems = append(problems, err.Error())
			}
		})
	}
	wg.Wait()

	slices.Sort(problems)
	if problems = slices.Compact(problems); len(problems) > maxProblems {
		problems = append(problems[:maxProblems], fmt.Sprintf("and %d more", len(problems)-maxProblems))
	}
	return strings.Join(problems, "; ")
}

// probe checks one mount of a share, another in each round, and all of them if that one is stale. The kernel resumes by
// itself when a silent server returns, but a stale mount stays broken, so its tasks are restarted.
func (b *Backend) probe(ctx context.Context, records map[string]record, dirs []string) error {
	foundStale := false
	for i := range dirs {
		dir := dirs[(b.round+i)%len(dirs)]
		rec := records[dir]
		err := b.cfg.Mounter.Probe(ctx, dir)
		switch mounted, _ := b.IsMountPoint(dir); {
		case !mounted: // it was released in the meantime
		case errors.Is(err, syscall.ESTALE):
			foundStale = true
			b.cfg.Restart(rec.Use, fmt.Sprintf("the mount of volume %q is stale", rec.Use.Name))
		case err != nil:
			return rec.serverError(err)
		case !foundStale:
			return nil
		}
	}
	return nil
}

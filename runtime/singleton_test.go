package runtime_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// leaseTerms determine how renewals end. The zero value grants them at once.
type leaseTerms struct {
	grant         runtime.LeaseGrant // without the allocations
	refused       bool
	delay         time.Duration
	err           error
	watchdogError error
}

// lessor plays the leader, and a watchdog that stores leases but kills nothing.
type lessor struct {
	boot   time.Time
	terms  atomic.Pointer[leaseTerms]
	leases atomic.Pointer[map[string]time.Duration]
}

func (l *lessor) Now() time.Duration               { return time.Since(l.boot) }
func (l *lessor) Leases() map[string]time.Duration { return *l.leases.Load() }
func (l *lessor) Check() error                     { return nil }

func (l *lessor) Set(renewed map[string]time.Duration) error {
	err := l.terms.Load().watchdogError
	if err == nil {
		l.leases.Store(&renewed)
	}
	return err
}

func (l *lessor) renew(ctx context.Context, ids []string) (runtime.LeaseGrant, error) {
	terms := *l.terms.Load()
	if !terms.refused {
		terms.grant.Granted = ids
	}
	select {
	case <-time.After(terms.delay):
	case <-ctx.Done():
	}
	return terms.grant, terms.err
}

func withLessor(t *testing.T, terms leaseTerms, test func(*harness, *lessor)) {
	withHarness(t, func(_ *testing.T, h *harness) {
		l := &lessor{boot: time.Now().Add(-time.Second)}
		l.terms.Store(&terms)
		l.leases.Store(new(map[string]time.Duration))
		h.configure = func(cfg *runtime.Config) { cfg.Watchdog, cfg.RenewLeases = l, l.renew }
		h.reopen()
		test(h, l)
	})
}

// runSingleton orders a singleton to run, and returns between its first two renewals.
func (h *harness) runSingleton(config conf) {
	as := batch(task("a", config))
	as.Alloc.Singleton = true
	h.run(as)
	h.sleep(state.LeaseRenewInterval / 2)
}

func (h *harness) wantSingletonStarts(want int) {
	h.t.Helper()
	if got := h.machine.Starts(runtime.TaskID{AllocID: allocID, Task: "a"}); got != want {
		h.t.Fatalf("the task has started %d times, want %d:\n%s", got, want, describe(h.view(allocID)))
	}
}

func TestSingletonRunsOnlyUnderALease(t *testing.T) {
	for name, terms := range map[string]leaseTerms{
		"refused":        {refused: true},
		"failed request": {err: runtime.ErrUnavailable},
		"not enforced":   {watchdogError: syscall.ENOSPC},
	} {
		t.Run(name, func(t *testing.T) {
			withLessor(t, terms, func(h *harness, l *lessor) {
				h.runSingleton(nil)
				for starts := range 4 { // more than the restart policy allows
					h.wantRunning(0)
					h.wantSingletonStarts(starts)

					l.terms.Store(&leaseTerms{})
					h.sleep(state.LeaseRenewInterval)
					h.wantRunning(1)

					l.terms.Store(&terms)
					h.sleep(state.LeaseStopAfter)
				}
			})
		})
	}
}

func TestSingletonNeedsAWatchdog(t *testing.T) {
	withHarness(t, func(_ *testing.T, h *harness) {
		h.runSingleton(nil)
		h.wantSingletonStarts(0)
	})
}

func TestExtendOnlyGrantDoesNotReviveALease(t *testing.T) {
	extendOnly := leaseTerms{grant: runtime.LeaseGrant{ExtendOnly: true}}
	withLessor(t, extendOnly, func(h *harness, l *lessor) {
		h.runSingleton(nil)
		h.wantSingletonStarts(0)

		l.terms.Store(&leaseTerms{})
		h.sleep(state.LeaseRenewInterval)
		l.terms.Store(&extendOnly)
		h.sleep(2 * state.LeaseStopAfter)
		h.wantRunning(1)
	})
}

func TestLeaseCountsFromTheRequest(t *testing.T) {
	withLessor(t, leaseTerms{delay: 3 * time.Second}, func(h *harness, l *lessor) {
		h.runSingleton(nil)
		l.terms.Store(&leaseTerms{err: runtime.ErrUnavailable})

		h.sleep(state.LeaseStopAfter)
		h.wantSingletonStarts(1)
		h.wantRunning(0)
	})
}

func TestLateResponseDoesNotExtendALease(t *testing.T) {
	slow := leaseTerms{delay: 3200 * time.Millisecond, grant: runtime.LeaseGrant{Extension: time.Minute}}
	for name, c := range map[string]struct {
		next      leaseTerms
		end, want bool
	}{
		"latest":          {next: slow, want: true},
		"overtaken":       {},
		"extensions over": {next: slow, end: true},
	} {
		withLessor(t, slow, func(h *harness, l *lessor) {
			h.runSingleton(nil)
			l.terms.Store(&c.next)
			h.runner.LeasesExtended(c.end)

			h.sleep(3 * time.Second)
			if got := h.runner.LeasesExtended(false); got != c.want {
				h.t.Errorf("%s: extended = %t, want %t", name, got, c.want)
			}
		})
	}
}

func TestNextAgentInheritsTheLease(t *testing.T) {
	withLessor(t, leaseTerms{}, func(h *harness, l *lessor) {
		h.runSingleton(nil)
		l.terms.Store(&leaseTerms{err: runtime.ErrUnavailable})

		h.reopen()
		h.sleep(state.LeaseStopAfter / 2)
		h.wantRunning(1)
		h.sleep(state.LeaseStopAfter / 2)
		h.wantRunning(0)
	})
}

func TestLeaseThatLapsesDuringSetupPreventsTheStart(t *testing.T) {
	for _, regained := range []bool{false, true} {
		withLessor(t, leaseTerms{}, func(h *harness, l *lessor) {
			slow := runtime.Step{Name: "slow", Ensure: func(ctx context.Context) error {
				return pause.For(ctx, 2*state.LeaseStopAfter)
			}}
			withLeases := h.configure
			h.configure = func(cfg *runtime.Config) {
				withLeases(cfg)
				cfg.Steps = func(runtime.StepInput) []runtime.Step { return []runtime.Step{slow} }
			}
			h.reopen()
			h.runSingleton(nil)

			l.terms.Store(&leaseTerms{refused: true})
			h.sleep(state.LeaseStopAfter)
			l.terms.Store(&leaseTerms{refused: !regained})
			h.sleep(state.LeaseStopAfter)
			h.wantSingletonStarts(0)
		})
	}
}

func TestNoCommandStartsWithoutALease(t *testing.T) {
	withLessor(t, leaseTerms{}, func(h *harness, l *lessor) {
		h.runSingleton(conf{"ignore_term": true})
		run, err := h.runner.Exec(allocID, "a", runtime.Command{Args: []string{"echo"}})
		if err != nil {
			h.t.Fatal(err)
		}

		l.terms.Store(&leaseTerms{refused: true})
		h.sleep(state.LeaseStopAfter)
		h.wantRunning(1)
		if _, err := run(h.t.Context(), runtime.Command{}); !errors.Is(err, runtime.ErrNotRunning) {
			h.t.Errorf("got %v, want ErrNotRunning", err)
		}
	})
}

func TestLeaseIsHeldUntilTheLeaderKnowsOfTheEnd(t *testing.T) {
	withLessor(t, leaseTerms{}, func(h *harness, l *lessor) {
		h.runSingleton(conf{"run_for": "2s"})
		for _, want := range []int{1, 0} {
			h.reports()
			h.sleep(time.Minute)
			if got := l.Leases(); len(got) != want {
				h.t.Errorf("the leases are %v, want %d", got, want)
			}
		}
	})
}

func TestFenceTokenNeverDecreases(t *testing.T) {
	withLessor(t, leaseTerms{refused: true}, func(h *harness, l *lessor) {
		h.runSingleton(nil)
		for _, generation := range []uint64{3, 2} {
			l.terms.Store(&leaseTerms{grant: runtime.LeaseGrant{Generation: generation}})
			h.sleep(state.LeaseRenewInterval)

			got, err := os.ReadFile(filepath.Join(h.dir, "allocs", allocID, "a/secrets/fence_token"))
			if want := state.FenceToken(3, batch().Alloc) + "\n"; string(got) != want {
				h.t.Errorf("in generation %d the token is %q (%v), want %q", generation, got, err, want)
			}

			l.terms.Store(&leaseTerms{refused: true})
			h.sleep(state.LeaseStopAfter)
		}
	})
}

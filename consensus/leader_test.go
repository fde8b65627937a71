package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/internal/testing/simtime"
)

// Leadership that is lost and regained between two checks is treated as a new term.
func TestTermRunnerLostAndRegained(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var term atomic.Uint64
		wake := make(chan struct{}, 1)
		set := func(v uint64) {
			term.Store(v)
			select {
			case wake <- struct{}{}:
			default:
			}
		}
		var log []string
		running := 0
		fn := func(ctx context.Context, term uint64) error {
			running++
			log = append(log, fmt.Sprintf("start %d", term))
			<-ctx.Done()
			if cause := context.Cause(ctx); term != 11 && !errors.Is(cause, ErrTermOver) {
				t.Errorf("term %d canceled with cause %v", term, cause)
			}
			time.Sleep(10 * time.Second) // slow to stop
			log = append(log, fmt.Sprintf("end %d", term))
			running--
			if running != 0 {
				t.Error("the work of two terms overlaps")
			}
			return ctx.Err()
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		var wg sync.WaitGroup
		bye := errors.New("bye")
		wg.Go(func() {
			if err := (termRunner{leaderTerm: term.Load, wake: wake, log: hclog.NewNullLogger()}).run(ctx,
				fn); !errors.Is(err, bye) {
				t.Errorf("returned %v", err)
			}
		})
		synctest.Wait()
		set(5)
		synctest.Wait()
		term.Store(0)
		set(7) // lost and regained between two checks
		time.Sleep(time.Second)
		set(0)
		set(9) // twice more while the work of term 5 is still stopping
		set(0)
		set(11)
		time.Sleep(time.Minute)
		for range 3 {
			set(11) // nothing changed
			synctest.Wait()
		}
		cancel(bye)
		wg.Wait()
		want := []string{"start 5", "end 5", "start 11", "end 11"}
		if !slices.Equal(log, want) {
			t.Errorf("got %q, want %q", log, want)
		}
	})
}

func TestTermRunnerRetries(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		calls := 0
		fn := func(context.Context, uint64) error {
			calls++
			if calls < 3 {
				return errors.New("transient failure")
			}
			return nil // done for this term
		}
		tt := termRunner{leaderTerm: func() uint64 { return 1 }, wake: make(chan struct{}), log: hclog.NewNullLogger()}
		if err := tt.run(ctx, fn); !errors.Is(err, context.DeadlineExceeded) || calls != 3 {
			t.Errorf("%d calls, %v", calls, err)
		}
	})
}

func TestTermRunnerLogsFailuresOnlyDuringTheTerm(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		for termAfter, wantLogged := range map[uint64]bool{0: false, 2: true, 3: false} {
			var log strings.Builder
			var term atomic.Uint64
			term.Store(2)
			runner := termRunner{leaderTerm: term.Load, log: hclog.New(&hclog.LoggerOptions{Output: &log})}

			ctx, cancel := context.WithTimeout(t.Context(), termRetry/2)
			runner.runTerm(ctx, 2, func(context.Context, uint64) error {
				synctest.Wait() // the runner has checked the term, and is not woken again
				term.Store(termAfter)
				return errors.New("an error of the caller's own type")
			})
			cancel()

			if logged := log.Len() > 0; logged != wantLogged {
				t.Errorf("leader of term %d: log %q, want an entry: %t", termAfter, log.String(), wantLogged)
			}
		}
	})
}

// termRecorder runs WhileLeader on a server and records the terms.
type termRecorder struct {
	mu      sync.Mutex
	terms   []uint64
	running int
	wg      sync.WaitGroup
	cancel  context.CancelFunc
}

func (w *termRecorder) run(t *testing.T, s *server, stopDelay time.Duration) {
	ctx, cancel := context.WithCancel(t.Context())
	w.cancel = cancel
	w.wg.Go(func() {
		err := s.WhileLeader(ctx, func(ctx context.Context, term uint64) error {
			w.mu.Lock()
			w.terms = append(w.terms, term)
			w.running++
			if w.running != 1 {
				t.Error("the work of two terms overlaps")
			}
			w.mu.Unlock()

			// When servers are closed in turn, one may have just been elected.
			_, err := s.Propose(ctx, []byte(fmt.Sprintf("lead %d", term)))
			termEnded := errors.Is(err, ErrNotLeader) || errors.Is(err, ErrClosed) || errors.Is(err, context.Cause(ctx))
			if err != nil && !termEnded && !errors.Is(err, ErrUnknownOutcome) {
				t.Errorf("propose in term %d: %v", term, err)
			}
			<-ctx.Done()
			time.Sleep(stopDelay)
			w.mu.Lock()
			defer w.mu.Unlock()
			w.running--
			return nil
		})
		if !errors.Is(err, context.Canceled) && !errors.Is(err, ErrClosed) {
			t.Errorf("returned %v", err)
		}
	})
}

// Leadership moves to another server and back before the leader's work has stopped. The work still sees separate terms.
func TestWhileLeaderSeesEveryTermItCanServe(t *testing.T) {
	for _, stopDelay := range []time.Duration{0, 3 * time.Second} {
		t.Run("stopping takes "+stopDelay.String(), func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) {
				cl := bootstrapped(t, 3, nil)
				s := cl.leader()
				first := s.Term()
				var w termRecorder
				w.run(t, s, stopDelay)
				time.Sleep(time.Second)
				for range 5 {
					other := cl.follower()
					if err := s.Transfer(t.Context(), other.id); err != nil {
						t.Fatal(err)
					}
					for !other.IsLeader() {
						time.Sleep(time.Millisecond)
					}
					if err := other.Transfer(t.Context(), s.id); err != nil {
						t.Fatal(err)
					}
					for !s.IsLeader() {
						time.Sleep(time.Millisecond)
					}
					if stopDelay == 0 {
						time.Sleep(50 * time.Millisecond)
					}
				}
				last := s.Term()
				time.Sleep(10 * time.Second)
				w.mu.Lock()
				got := slices.Clone(w.terms)
				if w.running != 1 {
					t.Errorf("%d running while leading", w.running)
				}
				w.mu.Unlock()
				if !slices.IsSorted(got) || got[0] != first || got[len(got)-1] != last {
					t.Errorf("served terms %d; led from %d to %d", got, first, last)
				}
				if want := 6; stopDelay == 0 && len(got) != want {
					t.Errorf("served terms %d, want %d of them", got, want)
				}
				if len(slices.Compact(got)) != len(w.terms) {
					t.Errorf("a term was served twice: %d", w.terms)
				}
				w.cancel()
				w.wg.Wait()
			})
		})
	}
}

// Across repeated partitions, no term runs on two servers, and the leader always runs its work.
func TestWhileLeaderThroughPartitions(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, nil)
		watches := map[string]*termRecorder{}
		for _, s := range cl.all() {
			w := &termRecorder{}
			watches[s.id] = w
			w.run(t, s, 100*time.Millisecond)
		}
		for range 10 {
			cl.net.Isolate(cl.leader().host)
			time.Sleep(3 * time.Second)
			cl.net.Heal()
			time.Sleep(3 * time.Second)
		}
		l := cl.leader()
		seen := map[uint64]string{}
		for id, w := range watches {
			w.mu.Lock()
			for _, term := range w.terms {
				if other, dup := seen[term]; dup {
					t.Errorf("term %d was served by %s and by %s", term, other, id)
				}
				seen[term] = id
			}
			if want := id == l.id; (w.running == 1) != want {
				t.Errorf("%s runs %d terms, leader = %v", id, w.running, want)
			}
			w.mu.Unlock()
		}
		if seen[l.Term()] != l.id || len(seen) < 11 {
			t.Errorf("terms served: %v; %s leads %d", seen, l.id, l.Term())
		}
		// Close cancels the work and waits for it.
		for _, s := range cl.all() {
			cl.stop(s)
		}
		for id, w := range watches {
			w.wg.Wait()
			if w.running != 0 {
				t.Errorf("%s still runs after Close", id)
			}
		}
	})
}

func TestLeaderChanges(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		cl := bootstrapped(t, 3, nil)
		l, f := cl.leader(), cl.follower()
		time.Sleep(time.Second)
		changes, stop := f.LeaderChanges()
		defer stop()
		time.Sleep(time.Minute)
		select {
		case <-changes:
			t.Error("received a signal without a leadership change")
		default:
		}
		if err := l.Transfer(t.Context(), f.id); err != nil {
			t.Fatal(err)
		}
		for range 1000 { // read the state after each signal, as callers must
			<-changes
			if id, addr := f.Leader(); id == f.id && addr == f.addr {
				return
			}
		}
		t.Error("the new leader was never signaled")
	})
}

package regionleader

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// pollInterval is the minimum time between the starts of two polls of a peer.
	pollInterval = 500 * time.Millisecond
	// failureDelay is how long polls must fail before that is stored. It outlasts an election.
	failureDelay = 5 * time.Second

	// A peer's row is written at most once per storeInterval, and less often if it is larger than storeBytes.
	storeInterval = time.Second
	storeBytes    = 32 << 10
)

// Commit sets the Term and Time of a command and tries to store it. It reports its own failures.
type Commit func(context.Context, state.UpdatePeer)

// Follow keeps the rows of all peers up to date until ctx is canceled. Only the leader calls it.
func (s *Service) Follow(ctx context.Context, commit Commit) error {
	type pairing struct {
		name  string
		index uint64
	}
	running := map[pairing]context.CancelFunc{}

	var wg sync.WaitGroup
	defer panics.Wait(&wg)

	for ctx.Err() == nil {
		w := s.cfg.Store.Watch(state.KeyAll())
		snap := s.cfg.Store.Snapshot()

		for k, cancel := range running {
			if p := snap.Peer(k.name); p == nil || p.PairIndex != k.index {
				cancel()
				delete(running, k)
			}
		}
		for p := range snap.Peers() {
			if k := (pairing{p.Name, p.PairIndex}); running[k] == nil && !snap.Passive() {
				running[k] = s.startFollower(ctx, &wg, p, commit)
			}
		}

		select {
		case <-w.C():
			_ = pause.For(ctx, pollInterval) // the loop checks ctx
		case <-ctx.Done():
			w.Stop()
		}
	}
	return ctx.Err()
}

// follower tracks one pairing.
type follower struct {
	*Service
	name      string
	pairIndex uint64
	changed   chan struct{} // has an element if there is a new result

	mu      sync.Mutex
	latest  *exports // nil until the first response
	failure error    // set once polls have failed for failureDelay
}

func (s *Service) startFollower(
	ctx context.Context, wg *sync.WaitGroup, p *state.Peer, commit Commit,
) context.CancelFunc {
	ctx, cancel := context.WithCancel(ctx)
	f := &follower{Service: s, name: p.Name, pairIndex: p.PairIndex, changed: make(chan struct{}, 1)}

	wg.Go(func() { f.poll(ctx) })
	wg.Go(func() { f.store(ctx, commit) })
	return cancel
}

// row returns the peer, or nil if this pairing has ended.
func (f *follower) row() *state.Peer {
	if p := f.cfg.Store.Snapshot().Peer(f.name); p != nil && p.PairIndex == f.pairIndex {
		return p
	}
	return nil
}

// poll requests the peer's exports until the pairing ends.
func (f *follower) poll(ctx context.Context) {
	var last response
	var server string
	workedAt := time.Now()

	for p := f.row(); p != nil && ctx.Err() == nil; p = f.row() {
		started := time.Now()
		err := panics.FromContext(ctx).Do("peering", func() (err error) {
			last, server, err = f.fetchFromAny(ctx, p, server, last)
			return err
		})

		if err == nil {
			workedAt = time.Now()
			f.report(last.exports, nil)
		} else if time.Since(workedAt) >= failureDelay && ctx.Err() == nil {
			last.tag = "" // so that the first success is not delayed
			f.report(last.exports, err)
		}
		_ = pause.For(ctx, pollInterval-time.Since(started)) // the loop checks ctx
	}
}

// fetchFromAny tries each server of a peer, starting with the preferred one, and returns the one that has responded.
func (f *follower) fetchFromAny(
	ctx context.Context, p *state.Peer, preferred string, last response,
) (next response, server string, failure error) {
	first := max(0, slices.Index(p.Servers, preferred))
	for _, addr := range slices.Concat(p.Servers[first:], p.Servers[:first]) {
		next, err := f.fetch(ctx, p, addr, last)
		if err == nil {
			return next, addr, nil
		}

		// A server that has authenticated itself and refuses says more than one that is down.
		if failure == nil || errors.Is(err, errRefused) && !errors.Is(failure, errRefused) {
			failure = err
		}
	}
	return last, "", failure
}

func (f *follower) report(latest *exports, failure error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	// Messages differ in ports and timing, which must not cause a write for every attempt.
	isRepeated := failure != nil && f.failure != nil && statusOf(failure) == statusOf(f.failure)
	if !isRepeated {
		f.failure = failure
	}
	f.latest = latest

	select {
	case f.changed <- struct{}{}:
	default:
	}
}

// store writes the peer's row whenever it differs from what the latest result and the local failovers call for.
func (f *follower) store(ctx context.Context, commit Commit) {
	for p := f.row(); p != nil && ctx.Err() == nil; p = f.row() {
		table, tableChanged := f.cfg.Table()

		if next, size := f.pending(p, table); size > 0 {
			if next.Status != p.Status {
				f.cfg.Logger.Info("peer status changed", "region", p.Name, "status", next.Status, "error", next.Message)
			}

			commit(ctx, state.UpdatePeer{Name: p.Name, PairIndex: p.PairIndex, Contact: next})
			_ = pause.For(ctx, storeInterval*time.Duration(1+size/storeBytes)) // the loop checks ctx
			continue
		}

		select {
		case <-f.changed:
		case <-tableChanged:
		case <-ctx.Done():
		}
	}
}

// pending returns the contact to store and its size in bytes, which is 0 if the row is up to date.
func (f *follower) pending(p *state.Peer, table *state.NetTable) (next state.PeerContact, size int) {
	if table.Regions.Peer(p.Name) == nil {
		return next, 0 // the table does not have the failovers yet
	}

	f.mu.Lock()
	latest, failure := f.latest, f.failure
	f.mu.Unlock()

	next = nextContact(p, latest, failure, table.Regions)

	want, _ := json.Marshal(next) // never fails
	have, _ := json.Marshal(p.PeerContact)
	if bytes.Equal(want, have) {
		return next, 0
	}
	return next, len(want)
}

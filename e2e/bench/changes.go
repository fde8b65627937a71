package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/network/nft"
)

// quietPeriod is how long all rules must be unchanged before the next change, because servers batch changes that are
// close together.
const quietPeriod = 300 * time.Millisecond

// measureChanges measures how long it takes until no kernel routes to an allocation that is stopping.
func (n *networkBench) measureChanges(ctx context.Context, changes int) error {
	p50 := n.newTarget("change-in-every-kernel-p50", "ms", atMost, 10)
	p99 := n.newTarget("change-in-every-kernel-p99", "ms", atMost, 50)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w := &ruleWatcher{changed: make([]time.Time, len(n.bed.Nodes))}
	for i, m := range n.bed.Nodes {
		if err := w.watch(ctx, i, m.Machine); err != nil {
			return err
		}
	}
	for range n.runs {
		var took []float64
		for i := range changes {
			live, err := n.waitAllocs(ctx)
			if err != nil {
				return err
			}
			if _, err := waitfor.Poll(ctx, time.Minute, quietPeriod/10, w.checkQuiet); err != nil {
				return err
			}
			d, err := n.change(ctx, w, live[i%len(live)].ID)
			if err != nil {
				return err
			}
			took = append(took, float64(d)/float64(time.Millisecond))
		}
		slices.Sort(took)
		p50.add(took[len(took)/2])
		p99.add(took[len(took)*99/100])
	}
	return nil
}

// change stops an allocation and returns the time until every kernel has been updated. The clock starts when the stop
// is in the Raft log. The next entry removes the allocation from its service.
func (n *networkBench) change(ctx context.Context, w *ruleWatcher, alloc string) (time.Duration, error) {
	w.reset()
	if _, err := n.bed.Nodes[0].API.StopAllocation(ctx, alloc, api.WriteOptions{}); err != nil {
		return 0, err
	}
	ordered := time.Now()
	_, err := waitfor.Poll(ctx, time.Minute, time.Millisecond, w.checkAllChanged)
	return max(0, w.last().Sub(ordered)), err
}

// ruleWatcher records when each machine's nftables rules first changed since the last reset. The zero time means not
// yet.
type ruleWatcher struct {
	mu      sync.Mutex
	changed []time.Time
	latest  time.Time // last change on any machine
}

func (w *ruleWatcher) watch(ctx context.Context, i int, m *testbed.Machine) error {
	return testbed.InNetNS(m.NetNS(), func() error {
		conn, err := nft.Open()
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		transactions, err := conn.Watch(ctx)
		if err != nil {
			return err
		}
		go func() { // exits with ctx
			for range transactions {
				w.mu.Lock()
				w.latest = time.Now()
				if w.changed[i].IsZero() {
					w.changed[i] = w.latest
				}
				w.mu.Unlock()
			}
		}()
		return nil
	})
}

func (w *ruleWatcher) reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.changed)
}

// checkQuiet returns nil if no rules have changed for quietPeriod.
func (w *ruleWatcher) checkQuiet(context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.latest) < quietPeriod {
		return errors.New("the rules are still changing")
	}
	return nil
}

// checkAllChanged returns nil if every machine's rules have changed.
func (w *ruleWatcher) checkAllChanged(context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if i := slices.IndexFunc(w.changed, time.Time.IsZero); i >= 0 {
		return fmt.Errorf("the rules of machine %d have not changed", i+1)
	}
	return nil
}

func (w *ruleWatcher) last() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.MaxFunc(w.changed, time.Time.Compare)
}

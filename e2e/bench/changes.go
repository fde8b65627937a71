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

// quiet is how long no kernel may have changed before something is changed: servers gather changes that follow soon.
const quiet = 300 * time.Millisecond

// changes measures how soon no kernel leads to an allocation any more that is ordered to stop.
func (n *network) changes(ctx context.Context, changes int) error {
	p50 := n.bound("change-in-every-kernel-p50", "ms", atMost, 10)
	p99 := n.bound("change-in-every-kernel-p99", "ms", atMost, 50)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	k := &kernels{changed: make([]time.Time, len(n.h.Nodes))}
	for i, m := range n.h.Nodes {
		if err := k.watch(ctx, i, m.Machine); err != nil {
			return err
		}
	}
	for range n.runs {
		var took []float64
		for i := range changes {
			live, err := n.all(ctx)
			if err != nil {
				return err
			}
			if _, err := waitfor.True(ctx, time.Minute, quiet/10, k.quiet); err != nil {
				return err
			}
			d, err := n.change(ctx, k, live[i%len(live)].ID)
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

// change stops an allocation. The time begins when a server has the order in its log. That the allocation leaves its
// service is the next entry there.
func (n *network) change(ctx context.Context, k *kernels, alloc string) (time.Duration, error) {
	k.begin()
	if _, err := n.h.Nodes[0].API.StopAllocation(ctx, alloc, api.WriteOptions{}); err != nil {
		return 0, err
	}
	ordered := time.Now()
	_, err := waitfor.True(ctx, time.Minute, time.Millisecond, k.all)
	return max(0, k.last().Sub(ordered)), err
}

// kernels are when the rules of each machine changed first since the last begin; the zero time: not yet.
type kernels struct {
	mu      sync.Mutex
	changed []time.Time
	latest  time.Time // change of any
}

func (k *kernels) watch(ctx context.Context, i int, m *testbed.Machine) error {
	return testbed.Within(m.Network(), func() error {
		conn, err := nft.Open()
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		transactions, err := conn.Watch(ctx)
		if err != nil {
			return err
		}
		var watching sync.WaitGroup // which nobody waits on: it ends with ctx
		watching.Go(func() {
			for range transactions {
				k.mu.Lock()
				k.latest = time.Now()
				if k.changed[i].IsZero() {
					k.changed[i] = k.latest
				}
				k.mu.Unlock()
			}
		})
		return nil
	})
}

func (k *kernels) begin() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.changed)
}

// quiet is a condition: nothing has changed for a while.
func (k *kernels) quiet(context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.latest) < quiet {
		return errors.New("rules still change")
	}
	return nil
}

// all is a condition: every machine's rules have changed.
func (k *kernels) all(context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if i := slices.IndexFunc(k.changed, time.Time.IsZero); i >= 0 {
		return fmt.Errorf("the rules of machine %d have not changed", i+1)
	}
	return nil
}

func (k *kernels) last() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.MaxFunc(k.changed, time.Time.Compare)
}

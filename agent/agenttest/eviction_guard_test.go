package agenttest

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// partitionCluster is a cluster of 10 nodes, several of which become unreachable at the same time.
type partitionCluster struct {
	*Cluster
	via     *Node
	victims []*Node
	starts  int
}

func runPartitionCluster(t *testing.T, cut int, config func(int, *config.Config), f func(t *testing.T,
	h partitionCluster)) {
	t.Helper()
	inBubble(t, Options{Servers: 3, Clients: 7, Config: config}, func(t *testing.T, c *Cluster) {
		h := partitionCluster{Cluster: c, via: c.Nodes[0], victims: c.Nodes[10-cut:]}
		job := Job("web", 24)
		if err := c.Run(h.via, job); err != nil {
			t.Fatal(err)
		}
		c.WaitSettled(h.via, 24, 20*time.Second)
		h.starts = c.Starts()
		c.Split(h.victims, c.Others(h.victims...))
		f(t, h)
	})
}

// countDown returns the number of nodes whose status is down.
func (h partitionCluster) countDown() (int, error) {
	status, err := h.NodeStatus(h.via)
	n := 0
	for _, s := range status {
		if s == state.NodeStatusDown {
			n++
		}
	}
	return n, err
}

// checkHeld returns nil if evictions are on hold: the eviction guard reports the hold, no node is down, and no task was
// started.
func (h partitionCluster) checkHeld() error {
	guard, err := h.Guard(h.via)
	if err != nil {
		return err
	}
	down, err := h.countDown()
	switch {
	case err != nil:
		return err
	case !guard.Holding:
		return fmt.Errorf("the eviction guard is not holding: %+v", guard)
	case guard.Silent != len(h.victims) || guard.Nodes != 10 || guard.Reason == "":
		return fmt.Errorf("the eviction guard reports %d of %d nodes unreachable, reason %q; want %d of 10",
			guard.Silent, guard.Nodes, guard.Reason,
			len(h.victims))
	case down > 0:
		return fmt.Errorf("%d nodes are down during the hold", down)
	}
	if got := h.Starts(); got != h.starts {
		return fmt.Errorf("%d tasks were started during the hold", got-h.starts)
	}
	return nil
}

// waitRateLimitedEvictions waits until all unreachable nodes are down and their allocations are replaced. It checks
// that at most one node is marked down every 10 s, starting after the first 10 s.
func (h partitionCluster) waitRateLimitedEvictions(t *testing.T) {
	t.Helper()
	begin := time.Now()
	h.Always(time.Duration(len(h.victims)*10+6)*time.Second, func() error {
		n, err := h.countDown()
		if limit := int((time.Since(begin) + time.Second) / (10 * time.Second)); err == nil && n > limit {
			err = fmt.Errorf("%d nodes are down, want at most %d", n, limit)
		}
		return err
	})
	if n, err := h.countDown(); err != nil || n != len(h.victims) {
		t.Errorf("nodes down at the end: got %d, %v; want %d", n, err, len(h.victims))
	}
	h.Eventually(20*time.Second, func() error {
		allocs, err := h.Allocs(h.via, "web")
		n := 0
		for _, a := range allocs {
			if a.DesiredStatus == state.DesiredRun && a.ClientStatus == state.ClientRunning {
				n++
			}
		}
		if err == nil && n != 24 {
			err = fmt.Errorf("%d of 24 allocations are running", n)
		}
		return err
	})
}

// heal removes the partition and checks that no allocation runs twice.
func (h partitionCluster) heal() {
	h.t.Helper()
	h.Net.Heal()
	h.WaitReady(2 * time.Minute)
	h.WaitSettled(h.via, 24, time.Minute)
}

// TestMassLossHeals checks that losing four of ten nodes at the same time is treated as a network failure. No
// allocation is rescheduled, even under a new leader, and no task restarts when the nodes return.
func TestMassLossHeals(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	runPartitionCluster(t, 4, nil, func(t *testing.T, h partitionCluster) {
		h.Eventually(20*time.Second, h.checkHeld)
		h.Always(20*time.Second, h.checkHeld)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := h.via.API.TransferLeadership(ctx, "", api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		h.Always(20*time.Second, func() error {
			if n, err := h.countDown(); err != nil || n > 0 || h.Starts() != h.starts {
				return errors.Join(fmt.Errorf("%d nodes are down, %d tasks were started", n, h.Starts()-h.starts),
					err)
			}
			return nil
		})
		h.Eventually(time.Second, h.checkHeld)
		h.heal()
		if got := h.Starts(); got != h.starts {
			t.Errorf("tasks started: got %d, want %d as before", got, h.starts)
		}
	})
}

// TestMassLossAllowed checks that nodes are evicted one at a time after the operator allows evictions.
func TestMassLossAllowed(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	runPartitionCluster(t, 4, nil, func(t *testing.T, h partitionCluster) {
		h.Eventually(20*time.Second, h.checkHeld)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := h.via.API.AllowEvictions(ctx, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		h.waitRateLimitedEvictions(t)
		h.heal()
	})
}

// TestMassLossHoldExpires checks that nodes are evicted one at a time once eviction_hold has passed.
func TestMassLossHoldExpires(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds")
	short := func(_ int, c *config.Config) { c.Server.EvictionHold = 40 * time.Second }
	runPartitionCluster(t, 4, short, func(t *testing.T, h partitionCluster) {
		took := h.Eventually(20*time.Second, h.checkHeld)
		h.Always(30*time.Second-took, h.checkHeld)
		h.Eventually(20*time.Second, func() error {
			if g, err := h.Guard(h.via); err != nil || g.Holding {
				return errors.Join(errors.New("the eviction guard is still holding"), err)
			}
			return nil
		})
		h.waitRateLimitedEvictions(t)
	})
}

// TestSmallLossIsNotHeld checks that losing two of ten nodes does not trigger the eviction guard. The first node is
// marked down immediately and the second 10 s later.
func TestSmallLossIsNotHeld(t *testing.T) {
	tier.Slow(t, "takes more than 5 seconds on a busy machine")
	runPartitionCluster(t, 2, nil, func(t *testing.T, h partitionCluster) {
		at := func(want int) func() error {
			return func() error {
				n, err := h.countDown()
				if err == nil && n < want {
					err = fmt.Errorf("%d nodes are down", n)
				}
				return err
			}
		}
		first := h.Eventually(10*time.Second, at(1))
		second := h.Eventually(15*time.Second, at(2))
		t.Logf("the first node was down after %s, the second %s later", first, second)
		if second < 9*time.Second {
			t.Errorf("the second node was down %s after the first, want 10 s", second)
		}
		h.heal()
	})
}

package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

type anyCluster struct{ Identity }

func (anyCluster) ClusterID() string { return "" }
func (anyCluster) Boot() uint64      { return 1 }

// TestRegistrationsAreSerialized checks that a registration cannot overtake a pending one, which would then overwrite
// it.
func TestRegistrationsAreSerialized(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var described atomic.Int32
		unblock := make(chan struct{})
		dial := func(context.Context, string) (net.Conn, error) {
			<-unblock
			return nil, net.ErrClosed
		}
		to, err := peers.New(dial, dial, "n", func() []string { return []string{"server:4647"} })
		if err != nil {
			t.Fatal(err)
		}
		defer to.Close()
		l := NewLink(anyCluster{}, nil, LinkConfig{Peers: to, Node: func() *state.Node {
			described.Add(1)
			return &state.Node{}
		}})
		var all sync.WaitGroup
		for range 2 {
			all.Go(func() { _ = l.register(t.Context()) })
		}
		synctest.Wait()
		if described.Load() != 1 {
			t.Errorf("%d registrations are in progress, want 1", described.Load())
		}
		close(unblock)
		all.Wait()
		if described.Load() != 2 {
			t.Error("the second registration was not sent")
		}
	})
}

// TestStopPollingWaitsForRegistration checks that no registration reaches the servers after StopPolling has returned.
func TestStopPollingWaitsForRegistration(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		dial := func(context.Context, string) (net.Conn, error) {
			dials.Add(1)
			time.Sleep(time.Second)
			return nil, net.ErrClosed
		}
		to, err := peers.New(dial, dial, "n", func() []string { return []string{"server:4647"} })
		if err != nil {
			t.Fatal(err)
		}
		defer to.Close()
		l := NewLink(anyCluster{}, nil, LinkConfig{Peers: to, Node: func() *state.Node { return &state.Node{} }})
		var pending sync.WaitGroup
		defer pending.Wait()
		pending.Go(func() { _ = l.register(t.Context()) })
		synctest.Wait()
		start := time.Now()
		l.StopPolling()
		err = l.register(t.Context())
		if took := time.Since(start); took != time.Second || !errors.Is(err, context.Canceled) || dials.Load() != 1 {
			t.Errorf("stopped after %s and %d dials; a later registration returned %v", took, dials.Load(), err)
		}
	})
}

// TestCancellationIsNotLostContact checks that only a server failure is logged as lost contact.
func TestCancellationIsNotLostContact(t *testing.T) {
	for cause, want := range map[error]bool{
		context.Canceled: false, errors.New("the agent restarts"): false, errors.New("connection refused"): true,
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		if !want {
			cancel(cause)
		}

		var logs strings.Builder
		l := NewLink(anyCluster{}, nil, LinkConfig{Logger: hclog.New(&hclog.LoggerOptions{Output: &logs})})
		l.setHealth(ctx, nil)
		l.setHealth(ctx, fmt.Errorf("poll the servers: %w", cause))
		if got := strings.Contains(logs.String(), "lost contact"); got != want {
			t.Errorf("log after %v: %q", cause, &logs)
		}
	}
}

// TestRetriesAreSpreadInLargeClusters checks that the delay of a retry covers most of a lease period, but not more.
func TestRetriesAreSpreadInLargeClusters(t *testing.T) {
	for period, want := range map[time.Duration]time.Duration{0: 0, time.Second: 0, 10 * time.Second: 9 * time.Second} {
		l := &Link{session: session{period: period}}
		longest := time.Duration(0)
		for range 1000 {
			longest = max(longest, l.retrySpread())
		}
		if longest < want/2 || longest > want {
			t.Errorf("period %s: the longest delay is %s, want nearly %s", period, longest, want)
		}
	}
}

// A registration without a response may have been committed, so the last confirmed one no longer counts.
func TestFailedRegistrationIsRepeatedWithoutAChange(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		dial := func(context.Context, string) (net.Conn, error) {
			dials.Add(1)
			return nil, context.DeadlineExceeded
		}
		to, err := peers.New(dial, dial, "n", func() []string { return []string{"server:4647"} })
		if err != nil {
			t.Fatal(err)
		}
		defer to.Close()

		c := &Client{node: &state.Node{}, runner: &runtime.Runner{}}
		c.Link = NewLink(anyCluster{}, nil, LinkConfig{Peers: to, Node: c.withConditions})
		c.log, c.registered, c.healthErr = hclog.NewNullLogger(), c.node, nil
		attemptsInAPeriod := func() int32 {
			ctx, cancel := context.WithTimeout(t.Context(), c.Period()*3/2)
			defer cancel()
			dials.Store(0)
			_ = c.reportConditions(ctx)
			return dials.Load()
		}

		before := attemptsInAPeriod()
		err = c.register(t.Context())
		if after := attemptsInAPeriod(); before != 0 || after != 1 {
			t.Errorf("%d attempts before and %d after the error %v, want 0 and 1", before, after, err)
		}
	})
}

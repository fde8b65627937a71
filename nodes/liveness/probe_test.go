package liveness

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
)

// TestProber checks the probe outcome for each state that a node can be in.
func TestProber(t *testing.T) {
	silence := func(ctx context.Context, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	accepts := func(context.Context, string) (net.Conn, error) {
		c, other := net.Pipe()
		_ = other.Close()
		return c, nil
	}
	pong := func(id string) func(context.Context, string) (*api.PingResponse, error) {
		return func(context.Context, string) (*api.PingResponse, error) {
			return &api.PingResponse{NodeID: id, Boot: 3}, nil
		}
	}
	for _, tc := range []struct {
		name   string
		dial   func(context.Context, string) (net.Conn, error)
		ping   func(context.Context, string) (*api.PingResponse, error)
		gossip bool
		want   string
	}{
		{"answers", accepts, pong("a"), false, api.ProbeAnswers},
		{"accepts", accepts, func(ctx context.Context, _ string) (*api.PingResponse, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}, false, api.ProbeAccepts},
		{"another agent has the address", accepts, pong("b"), true, api.ProbeRefused},
		{"refused", func(context.Context, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}, nil, true, api.ProbeRefused},
		{"silent", silence, nil, false, api.ProbeSilent},
		{"only TCP is blocked", silence, nil, true, api.ProbeAccepts},
	} {
		t.Run(tc.name, func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) {
				p := &Prober{Dial: tc.dial, Ping: tc.ping,
					GossipPing: func(api.ProbeTarget) bool { return tc.gossip }}
				start := time.Now()
				got := p.Probe(t.Context(), []api.ProbeTarget{{NodeID: "a"}}, 0)
				if len(got) != 1 || got[0].Outcome != tc.want || got[0].NodeID != "a" {
					t.Errorf("got %+v, want %s", got, tc.want)
				}
				if took := time.Since(start); took > ProbeTimeout {
					t.Errorf("took %s", took)
				}
			})
		})
	}
}

// TestProbeManyNodes checks that probing thousands of unreachable nodes stays within MaxProbeDuration and the
// concurrency limit.
func TestProbeManyNodes(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var peak, active atomic.Int32
		p := &Prober{GossipPing: func(api.ProbeTarget) bool {
			time.Sleep(gossipPingTimeout)
			return false
		}, Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			peak.Store(max(peak.Load(), active.Add(1)))
			defer active.Add(-1)
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		for _, n := range []int{1, 1000, 3000} {
			start := time.Now()
			for _, r := range p.Probe(t.Context(), make([]api.ProbeTarget, n), ProbeTimeout) {
				if r.Outcome != api.ProbeSilent {
					t.Fatalf("outcome %s", r.Outcome)
				}
			}
			if took := time.Since(start); took > MaxProbeDuration(n) {
				t.Errorf("probing %d nodes took %s, want at most %s", n, took, MaxProbeDuration(n))
			}
		}
		if peak.Load() > maxProbes {
			t.Errorf("%d concurrent probes", peak.Load())
		}
	})
}

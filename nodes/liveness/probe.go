package liveness

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
)

const (
	// ProbeTimeout limits one probe of one node. A host on a LAN responds within a millisecond, and a loaded one within
	// a tenth of this timeout.
	ProbeTimeout = 700 * time.Millisecond
	// maxProbes limits concurrent probes. It is high so that probing many unreachable nodes takes few timeouts in
	// total.
	maxProbes = 1024
	// gossipPingTimeout is how long gossip waits for the response to a ping.
	gossipPingTimeout = 500 * time.Millisecond
)

// MaxProbeDuration returns the longest time that probing n unreachable nodes can take.
func MaxProbeDuration(n int) time.Duration {
	return time.Duration((n+maxProbes-1)/maxProbes) * (ProbeTimeout + gossipPingTimeout)
}

// Prober probes nodes from this agent.
type Prober struct {
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	Ping func(ctx context.Context, addr string) (*api.PingResponse, error)
	// GossipPing pings a node over UDP, which detects a live host when only TCP is blocked.
	GossipPing func(api.ProbeTarget) bool
}

// Probe probes all targets concurrently and returns their results in order.
func (p *Prober) Probe(ctx context.Context, targets []api.ProbeTarget, timeout time.Duration) []api.ProbeResult {
	if timeout <= 0 || timeout > 5*time.Second {
		timeout = ProbeTimeout
	}
	results := make([]api.ProbeResult, len(targets))
	var g errgroup.Group
	g.SetLimit(maxProbes)
	for i, t := range targets {
		g.Go(func() error {
			defer panics.FromContext(ctx).Recover(panics.API)
			results[i] = p.probeOne(ctx, t, timeout)
			return nil
		})
	}
	_ = g.Wait() // always nil; failures are part of the results
	return results
}

// probeOne tests whether a node's host accepts a connection, and then whether its agent responds.
func (p *Prober) probeOne(ctx context.Context, t api.ProbeTarget, timeout time.Duration) api.ProbeResult {
	r := api.ProbeResult{NodeID: t.NodeID}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := p.Dial(ctx, t.PeerAddr)
	if err != nil {
		r.Outcome, r.Detail = p.dialOutcome(t, err), err.Error()
		return r
	}
	_ = c.Close() // only testing reachability
	pong, err := p.Ping(ctx, t.PeerAddr)
	switch {
	case err != nil: // the kernel still accepts connections for a hung agent
		r.Outcome, r.Detail = api.ProbeAccepts, err.Error()
	case pong.NodeID != t.NodeID: // another agent has taken over the address
		r.Outcome = api.ProbeRefused
		r.Detail = "agent " + pong.NodeID + " responds at " + t.PeerAddr
	default:
		r.Outcome, r.Boot = api.ProbeAnswers, pong.Boot
	}
	return r
}

// dialOutcome classifies a failed dial, distinguishing a live host from an unreachable one.
func (p *Prober) dialOutcome(t api.ProbeTarget, err error) string {
	if errors.Is(err, syscall.ECONNREFUSED) {
		return api.ProbeRefused
	}
	if p.GossipPing(t) {
		return api.ProbeAccepts // only TCP is blocked
	}
	return api.ProbeSilent
}

package sitelink

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// reconcileInterval is how often a Poller starts and stops polls. It is also the longest delay after a failure.
	reconcileInterval = 500 * time.Millisecond
	// roundTripSamples is how many polls the reported round trip is the minimum of.
	roundTripSamples = 5
)

// Poller keeps a request open to every server. Its functions are called concurrently.
type Poller struct {
	// Fallback returns the peer addresses to try while no server responds.
	Fallback func() []string
	// Request returns the next request, without Received and the round trip.
	Request func() *api.CallsRequest
	// Send sends a request to a server.
	Send func(ctx context.Context, addr string, req *api.CallsRequest) (*api.CallsResponse, error)
	// Connect opens one callback to a server.
	Connect func(ctx context.Context, addr, nonce string)

	mu        sync.Mutex
	responses map[string]response // the latest, by the server's address
	servers   []api.Member        // as listed when a server last responded
	seeds     []string
}

type response struct {
	*api.CallsResponse
	expires time.Time
}

// Run polls until ctx is canceled.
func (p *Poller) Run(ctx context.Context) error {
	var polls sync.WaitGroup
	defer panics.Wait(&polls)

	running := map[string]context.CancelFunc{}
	for {
		want := p.targets()
		for addr, stop := range running {
			if !slices.Contains(want, addr) {
				stop()
				delete(running, addr)
			}
		}
		for _, addr := range want {
			if running[addr] == nil {
				ctx, stop := context.WithCancel(ctx)
				running[addr] = stop
				polls.Go(func() { p.poll(ctx, addr) })
			}
		}

		if err := pause.Aligned(ctx, reconcileInterval); err != nil {
			return err
		}
	}
}

// targets returns the addresses to poll. A server's own response does not count, as it may not know the others yet.
func (p *Poller) targets() (addrs []string) {
	self, responds := p.Request().Member.ID, false
	for _, m := range p.Servers() {
		addrs = append(addrs, m.PeerAddr)
		if m.ID != self && m.Status == api.MemberAlive {
			responds = true
		}
	}

	if !responds {
		addrs = append(addrs, p.Fallback()...)
	}
	return addrs
}

func (p *Poller) poll(ctx context.Context, addr string) {
	var callbacks sync.WaitGroup
	defer panics.Wait(&callbacks)

	var received []string
	var roundTrips []time.Duration
	backoff := pause.Backoff{Initial: reconcileInterval / 4, Max: reconcileInterval}
	_ = backoff.Poll(ctx, func(ctx context.Context) error { // returns only ctx.Err()
		req := p.Request()
		validity := req.Wait + grace
		req.Received = received
		if len(roundTrips) < 2 { // the first includes a handshake
			req.Wait = 0
		} else {
			req.Member.RoundTrip = slices.Min(roundTrips)
		}

		start := time.Now()
		limited, cancel := context.WithTimeout(ctx, validity)
		defer cancel()
		resp, err := p.Send(limited, addr, req)
		if err != nil {
			roundTrips = nil
			return err
		}
		roundTrips = append(roundTrips, max(0, time.Since(start)-resp.Waited))
		roundTrips = roundTrips[max(0, len(roundTrips)-roundTripSamples):]

		for _, nonce := range resp.Nonces {
			if !slices.Contains(received, nonce) {
				callbacks.Go(func() { p.Connect(ctx, addr, nonce) })
			}
		}
		received = resp.Nonces
		p.record(addr, response{resp, time.Now().Add(validity)})
		return nil
	}, nil)
}

// record merges the current responses of all servers. What a server says about itself takes precedence.
func (p *Poller) record(addr string, latest response) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.responses == nil {
		p.responses = map[string]response{}
	}
	p.responses[addr] = latest
	maps.DeleteFunc(p.responses, func(_ string, r response) bool { return time.Now().After(r.expires) })

	servers := map[string]api.Member{}
	var seeds []string
	for from, r := range p.responses {
		seeds = append(seeds, r.Seeds...)
		for _, m := range r.Servers {
			if _, listed := servers[m.ID]; !listed || m.PeerAddr == from {
				servers[m.ID] = m
			}
		}
	}

	slices.Sort(seeds)
	p.seeds = slices.Compact(seeds)
	p.servers = slices.SortedFunc(maps.Values(servers), func(a, b api.Member) int { return cmp.Compare(a.ID, b.ID) })
}

// Servers returns the servers, sorted by ID. Those that respond to this agent are alive.
func (p *Poller) Servers() []api.Member {
	p.mu.Lock()
	defer p.mu.Unlock()

	servers := slices.Clone(p.servers)
	for i, m := range servers {
		servers[i].Status = status(p.responses[m.PeerAddr].expires)
	}
	return servers
}

// Seeds returns gossip addresses within this agent's site, which may include its own.
func (p *Poller) Seeds() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.seeds)
}

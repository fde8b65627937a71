package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
)

const (
	// TryFor is the timeout for one server before the next is tried. It matches how long a server waits for a leader.
	TryFor = 5 * time.Second
	// avoidDuration is how long an unreachable server is tried last.
	avoidDuration = 10 * time.Second
)

// Peers provides clients for other agents' peer listeners.
type Peers struct {
	base       *api.Client
	serverBase *api.Client     // verifies that the peer is a server
	transport  serverTransport // of serverBase
	// servers returns the servers' peer addresses in order of preference.
	servers func() []string

	mu     sync.Mutex
	failed map[string]time.Time // when each unreachable server last failed
}

// Dial connects to a peer listener.
type Dial func(ctx context.Context, addr string) (net.Conn, error)

// New returns the Peers of the agent with the given node ID. dialServer must fail unless the peer is a server. servers
// returns the servers' peer addresses in order of preference.
func New(dialAny, dialServer Dial, nodeID string, servers func() []string) (*Peers, error) {
	cfg := api.Config{
		Addr: "http://peer.invalid", NodeID: nodeID, Retries: -1,
		Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return dialAny(ctx, addr) },
	}
	base, err := api.New(cfg)

	transport := newServerTransport(dialServer)
	cfg.HTTPClient = &http.Client{Transport: transport}
	serverBase, serverErr := api.New(cfg)
	if err := errors.Join(err, serverErr); err != nil {
		return nil, fmt.Errorf("create peer client: %w", err)
	}
	return &Peers{
		base: base, serverBase: serverBase, transport: transport, servers: servers, failed: map[string]time.Time{},
	}, nil
}

// Close closes idle connections, and the connections that requests to a server share.
func (p *Peers) Close() {
	p.base.Close()
	p.transport.close()
}

// To returns a client for the agent at a peer address.
func (p *Peers) To(addr string) *api.Client { return clientAt(p.base, addr) }

// Server is like To, but requires the agent to prove that it is a server. Addresses come from gossip, where any member
// can lie.
func (p *Peers) Server(addr string) *api.Client { return clientAt(p.serverBase, addr) }

func clientAt(base *api.Client, addr string) *api.Client {
	c, err := base.At("http://" + addr)
	if err != nil {
		return base // has an invalid address, so every call fails with an error
	}
	return c
}

// Each calls fn for each server in turn until one succeeds. It stops early at an error that every server would return.
func (p *Peers) Each(ctx context.Context, fn func(context.Context, *api.Client) error) error {
	return p.EachWithin(ctx, TryFor, fn)
}

// EachWithin is like Each, but limits each attempt to limit, so that an unreachable server does not use up the time of
// the others.
func (p *Peers) EachWithin(
	ctx context.Context, limit time.Duration, fn func(context.Context, *api.Client) error,
) error {
	return p.EachOf(ctx, p.servers(), limit, fn)
}

// EachOf is like EachWithin, but tries the given servers.
func (p *Peers) EachOf(
	ctx context.Context, servers []string, limit time.Duration, fn func(context.Context, *api.Client) error,
) error {
	var errs []error
	for _, addr := range p.order(servers) {
		attemptCtx, cancel := context.WithTimeout(ctx, limit)
		err := fn(attemptCtx, clientAt(p.serverBase, addr))
		unreachable := err != nil && (attemptCtx.Err() != nil || errors.Is(err, api.ErrTimeout) ||
			errors.Is(err, api.ErrUnreachable))
		cancel()
		p.recordResult(addr, unreachable)
		if err == nil || isPermanent(err) || ctx.Err() != nil {
			return err
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}
	if len(errs) == 0 {
		return errors.New("no server address is known; set retry_join, or servers in client{}")
	}
	return errors.Join(errs...)
}

// LeaderFirst returns servers with the leader's address at the front, unless that is "".
func LeaderFirst(leader string, servers []string) []string {
	if leader == "" {
		return servers
	}
	others := slices.DeleteFunc(slices.Clone(servers), func(addr string) bool { return addr == leader })
	return append([]string{leader}, others...)
}

// order returns servers with the recently unreachable ones moved to the end.
func (p *Peers) order(servers []string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var good, bad []string
	for _, addr := range servers {
		if at, ok := p.failed[addr]; ok && time.Since(at) < avoidDuration {
			bad = append(bad, addr)
		} else {
			good = append(good, addr)
		}
	}
	return append(good, bad...)
}

// recordResult records whether a server was unreachable and expires old records.
func (p *Peers) recordResult(addr string, unreachable bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for old, at := range p.failed {
		if old == addr || time.Since(at) >= avoidDuration {
			delete(p.failed, old)
		}
	}
	if unreachable {
		p.failed[addr] = time.Now()
	}
}

// isPermanent reports whether err is a rejection that another server would repeat.
func isPermanent(err error) bool {
	var e *api.Error
	return errors.As(err, &e) && slices.Contains([]string{
		api.CodeForbidden, api.CodeInvalid, api.CodeConflict, api.CodeNotFound, api.CodeTooLarge,
	}, e.Code)
}

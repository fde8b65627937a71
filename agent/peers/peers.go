package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
)

const (
	// TryFor is how long one server may take over a question before the next is asked: it waits for a leader for that
	// long.
	TryFor = 5 * time.Second
	// avoidFor is how long a server that did not answer is asked only after the others.
	avoidFor = 10 * time.Second
)

// Peers are the other agents' peer listeners, reached over the one dialer.
type Peers struct {
	base   *api.Client
	toward *api.Client // servers, whose answers are obeyed
	// servers lists the peer addresses to try for a question that any server may answer, the best first.
	servers func() []string

	mu     sync.Mutex
	failed map[string]time.Time // servers that did not answer, and when
}

// Dial connects to a peer listener.
type Dial func(ctx context.Context, addr string) (net.Conn, error)

// New returns the peers of the agent with that node ID. server connects to none but servers. servers lists their peer
// addresses, the best to ask first.
func New(any, server Dial, nodeID string, servers func() []string) (*Peers, error) {
	client := func(dial Dial) (*api.Client, error) {
		return api.New(api.Config{
			Addr: "http://peer.invalid", NodeID: nodeID, Retries: -1,
			Dial: func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
		})
	}
	base, err := client(any)
	toward, bad := client(server)
	if err := errors.Join(err, bad); err != nil {
		return nil, fmt.Errorf("make peer client: %w", err)
	}
	return &Peers{base: base, toward: toward, servers: servers, failed: map[string]time.Time{}}, nil
}

// Close closes the connections that are kept.
func (p *Peers) Close() {
	p.base.Close()
	p.toward.Close()
}

// To is a client of the agent whose peer listener has that address.
func (p *Peers) To(addr string) *api.Client { return at(p.base, addr) }

// Server is To for an agent that must prove to be a server: addresses come from gossip, where any member can lie.
func (p *Peers) Server(addr string) *api.Client { return at(p.toward, addr) }

func at(base *api.Client, addr string) *api.Client {
	c, err := base.At("http://" + addr)
	if err != nil {
		return base // the address of nobody: every call on it fails and says so
	}
	return c
}

// Each asks one server after the other until one answers. A refusal that another server would repeat ends the round.
func (p *Peers) Each(ctx context.Context, ask func(context.Context, *api.Client) error) error {
	return p.EachWithin(ctx, TryFor, ask)
}

// EachWithin gives each server no longer than limit: of a machine that is gone nothing ever comes back, and the others
// must still have their turn before ctx ends.
func (p *Peers) EachWithin(
	ctx context.Context, limit time.Duration, ask func(context.Context, *api.Client) error,
) error {
	return p.EachOf(ctx, p.servers(), limit, ask)
}

// EachOf is EachWithin for servers in another order.
func (p *Peers) EachOf(
	ctx context.Context, servers []string, limit time.Duration, ask func(context.Context, *api.Client) error,
) error {
	var errs []error
	for _, addr := range p.order(servers) {
		try, cancel := context.WithTimeout(ctx, limit)
		err := ask(try, at(p.toward, addr))
		silent := err != nil && (try.Err() != nil || errors.Is(err, api.ErrTimeout) ||
			errors.Is(err, api.ErrUnreachable))
		cancel()
		p.note(addr, silent)
		if err == nil || refused(err) || ctx.Err() != nil {
			return err
		}
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}
	if len(errs) == 0 {
		return errors.New("no server is known; set retry_join, or servers in client{}, to the address of one")
	}
	return errors.Join(errs...)
}

// order is the servers to ask, those that did not answer a moment ago last.
func (p *Peers) order(servers []string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var good, bad []string
	for _, addr := range servers {
		if at, ok := p.failed[addr]; ok && time.Since(at) < avoidFor {
			bad = append(bad, addr)
		} else {
			good = append(good, addr)
		}
	}
	return append(good, bad...)
}

// note remembers whether a server gave any answer at all.
func (p *Peers) note(addr string, silent bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for old, at := range p.failed {
		if old == addr || time.Since(at) >= avoidFor {
			delete(p.failed, old)
		}
	}
	if silent {
		p.failed[addr] = time.Now()
	}
}

// refused reports whether a server understood the question and said no for good.
func refused(err error) bool {
	var e *api.Error
	return errors.As(err, &e) && slices.Contains([]string{
		api.CodeForbidden, api.CodeInvalid, api.CodeConflict, api.CodeNotFound, api.CodeTooLarge,
	}, e.Code)
}

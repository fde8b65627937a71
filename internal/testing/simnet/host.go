package simnet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/multiplex"
)

const (
	firstPort = 32768
	// backlog is the number of connections that can wait for Accept. Further dials block, as with a full SYN queue.
	backlog = 128
)

// state is the state of a host.
type state int

const (
	up state = iota
	refusing
	unreachable
)

var errHostDown = errors.New("this host is down")

// Host is one machine of a Net.
type Host struct {
	net *Net
	ip  netip.Addr

	// Guarded by net.mu.
	state     state
	frozen    bool
	listeners map[uint16]*listener
	gossip    map[uint16]*transport
	nextPort  uint16 // next ephemeral port

	site   string // see Place
	public netip.Addr
}

// IP returns the host's address.
func (h *Host) IP() string { return h.ip.String() }

// Listen listens for TCP connections at addr (host:port). Port 0 selects a free port. An empty, unspecified or loopback
// address is treated as the host's own IP, and so is reachable from other hosts.
func (h *Host) Listen(_ context.Context, addr string) (net.Listener, error) {
	ap, err := h.parse(addr)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	port, err := h.bind(ap)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: tcpAddr(ap), Err: err}
	}
	l := &listener{host: h, addr: tcpAddr(netip.AddrPortFrom(h.ip, port)), queue: make(chan *conn, backlog),
		done: make(chan struct{})}
	h.listeners[port] = l
	return l, nil
}

// bind validates a listen address and returns the port to use. Callers hold net.mu.
func (h *Host) bind(ap netip.AddrPort) (uint16, error) {
	if h.net.closed || h.state != up {
		return 0, errHostDown
	}
	if ap.Addr() != h.ip {
		return 0, os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
	}
	port := ap.Port()
	if port == 0 {
		port = h.freePort()
	}
	if h.listeners[port] != nil || h.gossip[port] != nil {
		return 0, os.NewSyscallError("bind", syscall.EADDRINUSE)
	}
	return port, nil
}

// freePort returns a port that has no listener. Callers hold net.mu.
func (h *Host) freePort() uint16 {
	for {
		p := h.nextPort
		h.nextPort = max(h.nextPort+1, firstPort)
		if h.listeners[p] == nil && h.gossip[p] == nil {
			return p
		}
	}
}

// Dial connects to addr (host:port). It gives up when ctx is done.
func (h *Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	ap, err := h.parse(addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}

	var userTimeout time.Duration
	if multiplex.Requested(ctx) {
		userTimeout = multiplex.UserTimeout
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, userTimeout)
		defer cancel()
	}

	c, err := h.dial(ctx, ap, TCP)
	if err != nil {
		return nil, opError("dial", nil, tcpAddr(ap), err)
	}
	c.local.userTimeout = userTimeout
	return c, nil
}

// dial retries until the connection is accepted or refused, or ctx is done.
func (h *Host) dial(ctx context.Context, ap netip.AddrPort, p Proto) (*conn, error) {
	delay, err := h.roundTripDelay()
	if err != nil {
		return nil, err
	}
	for {
		if err := sleep(ctx, delay); err != nil {
			return nil, err
		}
		changed := h.net.watch()
		c, err := h.tryConnect(ap, p)
		if c != nil || err != nil {
			return c, err
		}
		delay = 0
		// No response. Retry when the network changes, and periodically in case the backlog was full.
		retry := time.NewTimer(time.Second)
		select {
		case <-changed:
		case <-retry.C:
		case <-ctx.Done():
			retry.Stop()
			return nil, dialError(ctx)
		}
		retry.Stop()
	}
}

// roundTripDelay returns the latency of one round trip.
func (h *Host) roundTripDelay() (time.Duration, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.net.closed || h.state != up {
		return 0, errHostDown
	}
	return h.net.delay() + h.net.delay(), nil
}

// tryConnect makes one connection attempt. It returns nil, nil if there is no response.
func (h *Host) tryConnect(ap netip.AddrPort, p Proto) (*conn, error) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed || h.state != up {
		return nil, errHostDown
	}
	to := n.destination(h, ap)
	if to == nil || to.state == unreachable || h.frozen || !n.reachable(h, to, p) || !n.reachable(to, h, p) {
		return nil, nil // an unassigned address behaves like a dead host
	}
	if n.blocked[portPath{h, to, int(ap.Port())}] {
		return nil, nil
	}
	refused := os.NewSyscallError("connect", syscall.ECONNREFUSED)
	if to.state == refusing {
		return nil, refused
	}
	var accept chan<- *conn
	switch l, g := to.listeners[ap.Port()], to.gossip[ap.Port()]; {
	case p == TCP && l != nil:
		accept = l.queue
	case p == GossipStreams && g != nil:
		accept = g.backlog
	default:
		return nil, refused
	}
	dialed, accepted := newPair(n, p, h, to, netip.AddrPortFrom(h.ip, h.freePort()), ap)
	select {
	case accept <- accepted:
		n.conns[dialed.pair] = struct{}{}
		return dialed, nil
	default:
		return nil, nil
	}
}

// down closes the host's connections, listeners and transports. m determines what its peers observe.
func (h *Host) down(m Manner) {
	n := h.net
	var conns []*pair
	var listeners []*listener
	var transports []*transport
	n.change(func() {
		h.state, h.frozen = refusing, false
		if m == Silent {
			h.state = unreachable
		}
		for p := range n.conns {
			if p.ends[0].host == h || p.ends[1].host == h {
				conns = append(conns, p)
			}
		}
		for _, l := range h.listeners {
			listeners = append(listeners, l)
		}
		for _, t := range h.gossip {
			transports = append(transports, t)
		}
	})
	for _, p := range conns {
		if m == Silent {
			p.setLost(true)
		}
		for _, e := range p.ends {
			if e.host == h {
				e.kill(m == Refuse)
			}
		}
	}
	for _, l := range listeners {
		_ = l.Close() // never fails
	}
	for _, t := range transports {
		_ = t.Shutdown() // never fails
	}
}

func tcpAddr(ap netip.AddrPort) *net.TCPAddr { return net.TCPAddrFromAddrPort(ap) }

// sleep waits until d has passed or ctx is done.
func sleep(ctx context.Context, d time.Duration) error {
	if ctx.Err() != nil {
		return dialError(ctx)
	}
	if d <= 0 {
		return nil
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return dialError(ctx)
	}
}

// dialError returns the error that package net would return for a context that is done.
func dialError(ctx context.Context) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return os.ErrDeadlineExceeded
	}
	return fmt.Errorf("operation was canceled: %w", ctx.Err())
}

// listener implements net.Listener for one port.
type listener struct {
	host  *Host
	addr  *net.TCPAddr
	queue chan *conn
	done  chan struct{}
	once  sync.Once
}

// Accept waits for a connection. A frozen host accepts none.
func (l *listener) Accept() (net.Conn, error) {
	for {
		changed, thawed := l.host.running()
		queue := l.queue
		if !thawed {
			queue = nil
		}
		select {
		case <-l.done:
			return nil, opError("accept", nil, l.addr, net.ErrClosed)
		case c := <-queue:
			return c, nil
		case <-changed:
		}
	}
}

// running returns a channel that is closed at the next network change, and reports whether the host is not frozen.
func (h *Host) running() (<-chan struct{}, bool) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	return h.net.changed, !h.frozen
}

// Close stops listening. Accepted connections remain open; pending ones are reset.
func (l *listener) Close() error {
	l.once.Do(func() {
		close(l.done)
		n := l.host.net
		n.mu.Lock()
		if l.host.listeners[uint16(l.addr.Port)] == l {
			delete(l.host.listeners, uint16(l.addr.Port))
		}
		n.mu.Unlock()
		drain(l.queue)
	})
	return nil
}

// drain resets the pending connections in queue.
func drain(queue <-chan *conn) {
	for {
		select {
		case c := <-queue:
			c.local.kill(true)
		default:
			return
		}
	}
}

// Addr returns the listener's address.
func (l *listener) Addr() net.Addr { return l.addr }

package agent

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/multiplex"
	"github.com/drover-io/drover/network/sites/sitelink"
	"github.com/drover-io/drover/state"
)

const (
	// raftByte is the first byte of a Raft connection. HTTP methods start with an upper-case letter and TLS records
	// with 0x16, so one byte identifies the protocol.
	raftByte = 0x01
	// firstByteTimeout limits how long a new connection may take to identify its protocol.
	firstByteTimeout = 5 * time.Second
	// maxPendingPeers limits the connections whose protocol and sender are being identified, and maxPendingPerClient
	// those of one address.
	maxPendingPeers, maxPendingPerClient = 256, 32
	// maxQueuedPeers limits the connections that are waiting to be identified. Each waits for at most queueTimeout.
	maxQueuedPeers = 8192
	queueTimeout   = 2 * firstByteTimeout
	// secureQueueTimeout replaces queueTimeout in a secure cluster. A peer abandons its TLS handshake after
	// firstByteTimeout, so with a longer queue an overloaded agent would work only on abandoned handshakes.
	secureQueueTimeout = firstByteTimeout - 2*time.Second
)

// peerListener accepts all traffic between agents and multiplexes Raft and HTTP by the first byte. In a secure cluster
// both run over TLS.
type peerListener struct {
	listener net.Listener
	a        *Agent
	log      hclog.Logger
	raft     chan net.Conn
	http     chan net.Conn
	regions  chan net.Conn
	done     chan struct{}
	once     sync.Once
	wg       sync.WaitGroup
	cancel   context.CancelFunc // aborts queued connections

	handshakes *prometheus.CounterVec

	accepted limit.Counter[string] // connections not yet dispatched, by client; "" counts all
	slots    limit.Queue[string]   // slots for identification, with the same keys

	unverified *limit.Unverified // nil unless the node is public

	mu      sync.Mutex
	reading map[net.Conn]struct{} // connections blocked in a read during identification
}

func openPeerListener(ctx context.Context, a *Agent, addr string, log hclog.Logger) (*peerListener, error) {
	l, err := a.network.Listen(ctx, addr)
	if err != nil {
		return nil, err
	}
	p := &peerListener{
		listener: l, a: a, log: log,
		raft: make(chan net.Conn), http: make(chan net.Conn), done: make(chan struct{}),
		handshakes: a.metrics.Counter("drover_peer_handshakes_total", "ok", "failed"),
		reading:    map[net.Conn]struct{}{}, regions: make(chan net.Conn),
	}
	if a.cfg.Location().Public() {
		p.unverified = &limit.Unverified{
			MaxConns: maxUnverifiedConns, MaxBytes: maxUnverifiedBytes, MaxAge: maxUnverifiedAge,
		}
	}
	ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	p.wg.Go(func() { p.accept(ctx) })
	return p, nil
}

// Close stops accepting, closes the connections that are being identified, and waits for their goroutines.
func (p *peerListener) Close() error {
	var err error
	p.once.Do(func() {
		close(p.done)
		p.cancel()
		err = p.listener.Close()
		p.mu.Lock()
		defer p.mu.Unlock()
		for c := range p.reading {
			closeQuietly(c)
		}
	})
	p.wg.Wait()
	return err
}

func (p *peerListener) accept(ctx context.Context) {
	for {
		c, err := p.listener.Accept()
		p.a.conditions.Observe(state.ConditionMaintenanceFailing, "accept connections", err)
		if err != nil {
			select {
			case <-p.done:
				return
			default:
			}
			// Most likely the process is out of file descriptors, so keep retrying.
			p.log.Error("cannot accept a peer connection", "error", err)
			select {
			case <-p.done:
				return
			case <-time.After(100 * time.Millisecond):
			}
			continue
		}
		p.enqueue(ctx, c)
	}
}

// enqueue queues a connection for dispatch, or closes it if a limit is exceeded. Per-client limits prevent one client
// from starving the others.
func (p *peerListener) enqueue(ctx context.Context, c net.Conn) {
	client := "client " + limit.Client(c.RemoteAddr().String())
	if !p.accepted.Acquire(client, p.a.cfg.Limits.RPCMaxConnsPerClient) {
		p.a.rejections.add("rpc", limit.Client(c.RemoteAddr().String()))
		closeQuietly(c)
		return
	}
	if !p.accepted.Acquire("", maxQueuedPeers) {
		p.accepted.Release(client)
		closeQuietly(c)
		return
	}
	if p.unverified != nil {
		c = p.unverified.Add(c)
	}
	p.wg.Go(func() {
		defer p.accepted.Release(client)
		defer p.accepted.Release("")
		if err := p.a.panics.Do("peer", func() error { return p.dispatchQueued(ctx, c, client) }); err != nil {
			closeQuietly(c)
		}
	})
}

// dispatchQueued waits for an identification slot and then dispatches the connection.
func (p *peerListener) dispatchQueued(ctx context.Context, c net.Conn, client string) error {
	timeout := queueTimeout
	if p.a.peerTLS.keys() != nil {
		timeout = secureQueueTimeout
	}
	queued, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	releaseClient, err := p.slots.Acquire(queued, client, maxPendingPerClient)
	if err != nil {
		return err
	}
	defer releaseClient()
	release, err := p.slots.Acquire(queued, "", maxPendingPeers)
	if err != nil {
		return err
	}
	if p.unverified != nil {
		release = sync.OnceFunc(release)
		defer time.AfterFunc(publicSlotTime, release).Stop()
	}
	defer release()
	p.dispatch(ctx, c)
	return nil
}

// dispatch identifies a connection's protocol and hands the connection to that protocol's listener.
func (p *peerListener) dispatch(ctx context.Context, raw net.Conn) {
	c, first, err := p.identify(raw)
	if err != nil {
		closeQuietly(raw)
		return
	}

	if p.dispatchRegion(raw, c) {
		return
	}

	switch first {
	case sitelink.CallbackByte:
		err = p.acceptCallback(raw, c)
	case sitelink.SpliceByte:
		err = p.acceptSplice(ctx, raw, c)
	case raftByte:
		if _, err = c.Read(make([]byte, 1)); err == nil {
			p.deliver(c, p.raft)
		}
	default:
		p.deliver(c, p.http)
	}
	if err != nil {
		closeQuietly(c)
	}
}

func (p *peerListener) deliver(c net.Conn, to chan<- net.Conn) {
	select {
	case to <- c:
	case <-p.done:
		closeQuietly(c)
	case <-time.After(firstByteTimeout):
		closeQuietly(c) // no listener for this protocol; workers do not run Raft
	}
}

// identify determines a connection's protocol and, in a secure cluster, authenticates the peer.
func (p *peerListener) identify(raw net.Conn) (c net.Conn, first byte, err error) {
	plain := &peekedConn{Conn: raw, r: bufio.NewReaderSize(raw, 4096)}
	if first, err = p.firstByte(raw, plain.r); err != nil {
		return plain, first, err
	}
	if first != trust.FirstByte {
		c = p.a.peerTLS.acceptPlaintext(plain)
		if _, rejected := c.(identifiedConn); rejected && first == raftByte {
			closeQuietly(c)
			err = errors.New("the Raft connection is not encrypted")
		}
		return c, first, err
	}
	if closedByPeer(raw) { // it timed out while this agent was slow or frozen, so skip the handshake
		return nil, 0, net.ErrClosed
	}

	ctx, cancel := context.WithTimeout(context.Background(), firstByteTimeout)
	defer cancel()
	var conn identifiedConn
	err = p.interruptibleRead(raw, func() error {
		conn, err = p.a.peerTLS.accept(ctx, plain)
		return err
	})
	if err != nil {
		p.handshakes.WithLabelValues("failed").Inc()
		// No condition: anyone can fail a handshake. A member that does is reported, because it
		// cannot replicate or register.
		p.log.Debug("rejected a peer connection", "from", raw.RemoteAddr(), "error", err)
		return nil, 0, err
	}
	p.handshakes.WithLabelValues("ok").Inc()
	if conn.verified.Member() || p.mayReplicate(conn) {
		markVerified(raw)
	}
	if multiplex.Negotiated(conn.Conn) {
		limitUnsent(raw)
	}

	first, err = p.firstByte(conn, conn.r)
	if err == nil {
		err = p.checkPeer(conn, first)
	}
	if err != nil {
		closeQuietly(conn)
	}
	return conn, first, err
}

// checkPeer returns an error if a connection should be closed without a response. An agent exits when it is told that
// it is not a member, so a server that cannot be sure closes the connection instead, and the agent retries.
func (p *peerListener) checkPeer(c identifiedConn, first byte) error {
	switch {
	case first == raftByte && !p.mayReplicate(c):
		return errors.New("only servers may open Raft connections")
	case first != raftByte && c.claimed.Member() && !c.verified.Member() && p.a.server != nil &&
		!p.a.server.Removed(c.claimed):
		return errors.New("no leader has confirmed the peer's membership")
	}
	return nil
}

// mayReplicate reports whether the peer may open a Raft connection. A server that has lost contact with the leader may
// not know yet that the peer is a server, so it trusts the peer's certificate.
func (p *peerListener) mayReplicate(c identifiedConn) bool {
	return c.verified.Server || c.claimed.Server && p.a.server != nil && p.a.server.OutOfTouch()
}

// firstByte waits for the first byte of a connection and returns it without consuming it.
func (p *peerListener) firstByte(c net.Conn, r *bufio.Reader) (first byte, err error) {
	err = p.interruptibleRead(c, func() error {
		if err := c.SetReadDeadline(time.Now().Add(firstByteTimeout)); err != nil {
			return err
		}
		peeked, err := r.Peek(1)
		if err != nil {
			return err
		}
		first = peeked[0]
		return c.SetReadDeadline(time.Time{})
	})
	return first, err
}

// interruptibleRead calls read while c is registered for Close to interrupt.
func (p *peerListener) interruptibleRead(c net.Conn, read func() error) error {
	p.mu.Lock()
	p.reading[c] = struct{}{}
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		delete(p.reading, c)
		p.mu.Unlock()
	}()
	select {
	case <-p.done: // Close may have run before c was registered
		return net.ErrClosed
	default:
	}
	return read()
}

func closeQuietly(c net.Conn) {
	// The connection is abandoned either way, so the error is of no use.
	_ = c.Close()
}

// peekedConn is a connection whose first bytes were read ahead.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c *peekedConn) Read(b []byte) (int, error) { return c.r.Read(b) }

// subListener is a net.Listener for the connections of one protocol.
type subListener struct {
	p    *peerListener
	ch   chan net.Conn
	done chan struct{}
	once sync.Once
}

func (p *peerListener) httpListener() net.Listener {
	return &subListener{p: p, ch: p.http, done: make(chan struct{})}
}

func (l *subListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.ch:
		return c, nil
	case <-l.p.done:
		return nil, net.ErrClosed
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *subListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

func (l *subListener) Addr() net.Addr { return l.p.listener.Addr() }

// raftLayer implements raft.StreamLayer on the peer listener. It accepts no connections until admitted is closed.
type raftLayer struct {
	*subListener
	admitted <-chan struct{}
}

var (
	_ raft.StreamLayer        = raftLayer{}
	_ consensus.ContextDialer = raftLayer{}
)

func (p *peerListener) raftLayer(admitted <-chan struct{}) raft.StreamLayer {
	return raftLayer{&subListener{p: p, ch: p.raft, done: make(chan struct{})}, admitted}
}

// Accept waits for the next Raft connection.
func (l raftLayer) Accept() (net.Conn, error) {
	select {
	case <-l.admitted:
		return l.subListener.Accept()
	case <-l.p.done:
		return nil, net.ErrClosed
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Dial opens a Raft connection to another server.
func (l raftLayer) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return l.DialContext(ctx, addr)
}

// DialContext is like Dial, but can be canceled so that shutdown does not wait for an unreachable server.
func (l raftLayer) DialContext(ctx context.Context, addr raft.ServerAddress) (net.Conn, error) {
	c, err := l.p.a.dialServer(ctx, string(addr))
	if err != nil {
		return nil, err
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(firstByteTimeout)
	}
	if err := c.SetWriteDeadline(deadline); err != nil {
		closeQuietly(c)
		return nil, err
	}
	if _, err := c.Write([]byte{raftByte}); err != nil {
		closeQuietly(c)
		return nil, fmt.Errorf("open raft stream to %s: %w", addr, err)
	}
	if err := c.SetWriteDeadline(time.Time{}); err != nil {
		closeQuietly(c)
		return nil, err
	}
	return c, nil
}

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

	"github.com/drover-io/drover/consensus"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/trust"
)

const (
	// raftByte opens a connection that speaks raft. HTTP methods are upper-case letters and TLS records begin with
	// 0x16, so that one byte tells them apart.
	raftByte = 0x01
	// firstByteTimeout bounds how long a connection may stay silent before it has said what it is.
	firstByteTimeout = 5 * time.Second
	// maxPendingPeers limits the connections whose protocol and sender are being identified, and maxPendingPerClient
	// those of one address.
	maxPendingPeers, maxPendingPerClient = 256, 32
	// maxQueuedPeers limits the connections that wait for their turn to be identified, for at most queueTimeout.
	maxQueuedPeers = 8192
	queueTimeout   = 2 * firstByteTimeout
)

// peerPort is the one listener for all traffic between agents: raft and HTTP share it, told apart by the first byte.
// Where agents know each other, both speak through TLS.
type peerPort struct {
	listener net.Listener
	a        *Agent
	log      hclog.Logger
	raft     chan net.Conn
	http     chan net.Conn
	done     chan struct{}
	once     sync.Once
	wg       sync.WaitGroup
	cancel   context.CancelFunc // ends the wait of queued connections

	accepted limit.Counter[string] // connections that no protocol has taken yet: by client, and all under ""
	turns    limit.Queue[string]   // to be identified, by the same keys

	mu     sync.Mutex
	silent map[net.Conn]struct{} // accepted, and nothing was heard from them yet
}

func openPeerPort(ctx context.Context, a *Agent, addr string, log hclog.Logger) (*peerPort, error) {
	l, err := a.network.Listen(ctx, addr)
	if err != nil {
		return nil, err
	}
	p := &peerPort{
		listener: l, a: a, log: log,
		raft: make(chan net.Conn), http: make(chan net.Conn), done: make(chan struct{}),
		silent: map[net.Conn]struct{}{},
	}
	ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx))
	p.wg.Go(func() { p.accept(ctx) })
	return p, nil
}

// Close stops accepting, gives up connections that were being told apart, and waits for that.
func (p *peerPort) Close() error {
	var err error
	p.once.Do(func() {
		close(p.done)
		p.cancel()
		err = p.listener.Close()
		p.mu.Lock()
		defer p.mu.Unlock()
		for c := range p.silent {
			closeQuietly(c)
		}
	})
	p.wg.Wait()
	return err
}

func (p *peerPort) accept(ctx context.Context) {
	for {
		c, err := p.listener.Accept()
		if err != nil {
			select {
			case <-p.done:
				return
			default:
			}
			// Out of file descriptors, most likely: try again rather than going deaf for ever.
			p.log.Error("accept peer connection", "error", err)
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

// enqueue has a connection sorted when it is its turn, or closes it if there are too many. One client cannot occupy
// the places of the others.
func (p *peerPort) enqueue(ctx context.Context, c net.Conn) {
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
	p.wg.Go(func() {
		defer p.accepted.Release(client)
		defer p.accepted.Release("")
		if err := p.a.panics.Do("peer", func() error { return p.sortInTurn(ctx, c, client) }); err != nil {
			closeQuietly(c)
		}
	})
}

func (p *peerPort) sortInTurn(ctx context.Context, c net.Conn, client string) error {
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	releaseClient, err := p.turns.Acquire(ctx, client, maxPendingPerClient)
	if err != nil {
		return err
	}
	defer releaseClient()
	release, err := p.turns.Acquire(ctx, "", maxPendingPeers)
	if err != nil {
		return err
	}
	defer release()
	p.sort(c)
	return nil
}

// sort reads the first byte of a connection and hands it to its protocol.
func (p *peerPort) sort(raw net.Conn) {
	c, first, err := p.identify(raw)
	if err != nil {
		closeQuietly(raw)
		return
	}
	to := p.http
	if first == raftByte {
		to = p.raft
		if _, err := c.Read(make([]byte, 1)); err != nil {
			closeQuietly(c)
			return
		}
	}
	select {
	case to <- c:
	case <-p.done:
		closeQuietly(c)
	case <-time.After(firstByteTimeout):
		closeQuietly(c) // nobody takes this protocol here: a client agent has no raft
	}
}

// identify finds out what a connection speaks, and where agents know each other also with whom.
func (p *peerPort) identify(raw net.Conn) (c net.Conn, first byte, err error) {
	plain := &peekedConn{Conn: raw, r: bufio.NewReaderSize(raw, 4096)}
	if first, err = p.firstByte(raw, plain.r); err != nil {
		return plain, first, err
	}
	if first != trust.FirstByte {
		c = p.a.guard.acceptClear(plain)
		if _, stranger := c.(knownConn); stranger && first == raftByte {
			closeQuietly(c)
			err = errors.New("it speaks in the clear")
		}
		return c, first, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), firstByteTimeout)
	defer cancel()
	var known knownConn
	err = p.await(raw, func() error {
		known, err = p.a.guard.accept(ctx, plain)
		return err
	})
	if err != nil {
		p.log.Debug("connection refused", "from", raw.RemoteAddr(), "error", err)
		return nil, 0, err
	}
	first, err = p.firstByte(known, known.r)
	if err == nil {
		err = p.refusal(known, first)
	}
	if err != nil {
		closeQuietly(known)
	}
	return known, first, err
}

// refusal is why a connection is closed without a response; nil if it is served. An agent that is told that it is not a
// member exits, so a server that cannot be sure of that hangs up instead, and the agent retries.
func (p *peerPort) refusal(c knownConn, first byte) error {
	switch {
	case first == raftByte && !p.mayReplicate(c):
		return errors.New("only servers replicate the state")
	case first != raftByte && c.shown.Member() && !c.who.Member() && p.a.server != nil && !p.a.server.Removed(c.shown):
		return errors.New("no leader confirms whether it is a member")
	}
	return nil
}

// mayReplicate lets servers in. One that has not heard of a leader for a while may not know yet that the leader is one:
// there the certificate counts.
func (p *peerPort) mayReplicate(c knownConn) bool {
	return c.who.Server || c.shown.Server && p.a.server != nil && p.a.server.OutOfTouch()
}

// firstByte waits for the byte that says what a connection speaks, and leaves it there.
func (p *peerPort) firstByte(c net.Conn, r *bufio.Reader) (first byte, err error) {
	err = p.await(c, func() error {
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

// await lets Close end a connection while something is read from it.
func (p *peerPort) await(c net.Conn, read func() error) error {
	p.mu.Lock()
	p.silent[c] = struct{}{}
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		delete(p.silent, c)
		p.mu.Unlock()
	}()
	select {
	case <-p.done: // Close may have looked before this connection was noted
		return net.ErrClosed
	default:
	}
	return read()
}

func closeQuietly(c net.Conn) {
	// The connection is given up either way; its error would tell nobody anything.
	_ = c.Close()
}

// peekedConn is a connection whose first bytes were read ahead.
type peekedConn struct {
	net.Conn
	r *bufio.Reader
}

func (c *peekedConn) Read(b []byte) (int, error) { return c.r.Read(b) }

// subListener hands out the connections of one protocol.
type subListener struct {
	p    *peerPort
	ch   chan net.Conn
	done chan struct{}
	once sync.Once
}

func (p *peerPort) httpListener() net.Listener {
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

// raftLayer is raft's stream layer over the peer port. Until admitted is closed it accepts nobody.
type raftLayer struct {
	*subListener
	admitted <-chan struct{}
}

var (
	_ raft.StreamLayer        = raftLayer{}
	_ consensus.ContextDialer = raftLayer{}
)

func (p *peerPort) raftLayer(admitted <-chan struct{}) raft.StreamLayer {
	return raftLayer{&subListener{p: p, ch: p.raft, done: make(chan struct{})}, admitted}
}

// Accept waits for another server that speaks raft.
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

// Dial connects to another server's peer port and says that raft follows.
func (l raftLayer) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return l.DialContext(ctx, addr)
}

// DialContext is Dial that ends with ctx, so that a server that is closing does not wait for a dead machine.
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

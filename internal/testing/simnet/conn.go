package simnet

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// window is the number of bytes buffered in each direction before writers block.
const window = 256 << 10

// pair is the shared state of the two endpoints of a connection.
type pair struct {
	net   *Net
	proto Proto
	path  portPath
	ends  [2]*endpoint

	mu   sync.Mutex // guards the fields of both endpoints
	lost bool       // a host vanished, so no more data is delivered
	wake chan struct{}
}

// endpoint is one side of a connection.
type endpoint struct {
	pair          *pair
	host          *Host
	addr          net.Addr
	peer          *endpoint
	inbox         []segment
	size          int       // bytes in inbox
	fin           bool      // the peer has closed its write side
	rst           bool      // the connection was reset by the peer or its host
	closed        bool      // this side has closed the connection
	lastArrival   time.Time // arrival time of the newest segment, to preserve ordering
	readDeadline  time.Time // zero means no deadline
	writeDeadline time.Time

	userTimeout time.Duration // as TCP_USER_TIMEOUT; 0 means none
	unackedAt   time.Time     // of the first write since the path has failed
}

// segment is a chunk of data with its arrival time.
type segment struct {
	b  []byte
	at time.Time
}

// conn implements net.Conn for an endpoint.
type conn struct {
	*pair
	local *endpoint
}

var _ net.Conn = (*conn)(nil)

// newPair connects two hosts. Callers hold n.mu.
func newPair(n *Net, p Proto, from, to *Host, local, remote netip.AddrPort) (dialed, accepted *conn) {
	pr := &pair{net: n, proto: p, path: portPath{from, to, int(remote.Port())}, wake: make(chan struct{})}
	a := &endpoint{pair: pr, host: from, addr: tcpAddr(local)}
	b := &endpoint{pair: pr, host: to, addr: tcpAddr(remote)}
	a.peer, b.peer = b, a
	pr.ends = [2]*endpoint{a, b}
	return &conn{pr, a}, &conn{pr, b}
}

// notify wakes both sides. Callers hold p.mu.
func (p *pair) notify() {
	close(p.wake)
	p.wake = make(chan struct{})
}

// canDeliver reports whether data sent by from can currently reach its peer. Callers hold p.mu.
func (p *pair) canDeliver(from *endpoint) bool {
	if p.lost {
		return false
	}
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	return !from.host.frozen && !from.peer.host.frozen && p.net.reachable(from.host, from.peer.host, p.proto) &&
		!p.net.blocked[p.path]
}

// setLost sets whether one of the connection's hosts has vanished.
func (p *pair) setLost(lost bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lost = lost
	p.notify()
}

// reset resets both endpoints, as happens when a host reboots and no longer knows the connection.
func (p *pair) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.ends {
		e.rst = true
	}
	p.notify()
	p.unregister()
}

// unregister removes a finished connection from the network. Callers hold p.mu.
func (p *pair) unregister() {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	delete(p.net.conns, p)
}

// kill closes the endpoint because its process or host died. If sendReset is true, the peer receives a reset.
func (e *endpoint) kill(sendReset bool) {
	p := e.pair
	p.mu.Lock()
	defer p.mu.Unlock()
	e.closed = true
	if sendReset {
		e.peer.rst = true
	}
	if e.peer.closed {
		p.unregister()
	}
	p.notify()
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	for {
		changed := c.net.watch()
		c.mu.Lock()
		n, until, err := c.local.read(b)
		wake, deadline := c.wake, c.local.readDeadline
		c.mu.Unlock()
		if err != nil && !errors.Is(err, io.EOF) {
			err = opError("read", c.local.addr, c.local.peer.addr, err)
		}
		if n > 0 || err != nil || len(b) == 0 {
			return n, err
		}
		wait(wake, changed, earlier(until, deadline))
	}
}

// read copies the data that has arrived into b without blocking. If data is still in flight, until is its arrival time.
// Callers hold pair.mu.
func (e *endpoint) read(b []byte) (n int, until time.Time, err error) {
	now := time.Now()
	switch {
	case e.closed:
		return 0, until, net.ErrClosed
	case expired(e.readDeadline, now):
		return 0, until, os.ErrDeadlineExceeded
	}

	if until = e.ackDeadline(); expired(until, now) {
		return 0, until, os.NewSyscallError("read", syscall.ETIMEDOUT)
	}
	if !e.pair.canDeliver(e.peer) {
		return 0, until, nil
	}
	for len(e.inbox) > 0 && n < len(b) {
		s := &e.inbox[0]
		if s.at.After(now) {
			break
		}
		k := copy(b[n:], s.b)
		n += k
		e.size -= k
		if s.b = s.b[k:]; len(s.b) == 0 {
			e.inbox = e.inbox[1:]
		}
	}
	switch {
	case n > 0:
		e.pair.notify() // wake blocked writers
	case len(e.inbox) > 0:
		until = e.inbox[0].at
	case e.rst:
		err = os.NewSyscallError("read", syscall.ECONNRESET)
	case e.fin:
		err = io.EOF
	}
	return n, until, err
}

// ackDeadline returns when the user timeout expires, or zero. Callers hold pair.mu.
func (e *endpoint) ackDeadline() time.Time {
	if e.unackedAt.IsZero() || e.pair.acknowledges() {
		e.unackedAt = time.Time{}
		return time.Time{}
	}
	return e.unackedAt.Add(e.userTimeout)
}

// acknowledges reports whether the two kernels reach each other, as they do on a frozen host. Callers hold p.mu.
func (p *pair) acknowledges() bool {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	a, b := p.ends[0].host, p.ends[1].host
	return !p.lost && !p.net.blocked[p.path] && p.net.reachable(a, b, p.proto) && p.net.reachable(b, a, p.proto)
}

// Write implements net.Conn. It blocks while the peer's window is full, unless this side has requested HTTP/2.
func (c *conn) Write(b []byte) (int, error) {
	sent := 0
	for {
		changed := c.net.watch()
		c.mu.Lock()
		n, err := c.local.write(b[sent:])
		wake, deadline := c.wake, c.local.writeDeadline
		c.mu.Unlock()
		sent += n
		if err != nil {
			return sent, opError("write", c.local.addr, c.local.peer.addr, err)
		}
		if sent == len(b) {
			return sent, nil
		}
		if n == 0 {
			wait(wake, changed, deadline)
		}
	}
}

// write appends as much of b as fits to the peer's inbox. Callers hold pair.mu.
func (e *endpoint) write(b []byte) (int, error) {
	now := time.Now()
	to := e.peer
	switch {
	case e.closed:
		return 0, net.ErrClosed
	case expired(e.writeDeadline, now):
		return 0, os.ErrDeadlineExceeded
	case to.fin: // CloseWrite was called on this side
		return 0, os.NewSyscallError("write", syscall.EPIPE)
	case (e.rst || to.closed) && e.pair.canDeliver(to):
		return 0, os.NewSyscallError("write", syscall.ECONNRESET)
	}
	if e.userTimeout > 0 && e.unackedAt.IsZero() && !e.pair.acknowledges() {
		e.unackedAt = now
	}

	n := min(len(b), window-to.size)
	if e.userTimeout > 0 { // the HTTP/2 client holds a mutex while it writes, and has its own flow control
		n = len(b)
	}
	if n <= 0 {
		return 0, nil
	}
	to.inbox = append(to.inbox, segment{append([]byte(nil), b[:n]...), e.arrival(now)})
	to.size += n
	e.pair.notify()
	return n, nil
}

// arrival returns the arrival time of data sent now, which is never before that of earlier data. Callers hold pair.mu.
func (e *endpoint) arrival(now time.Time) time.Time {
	e.pair.net.mu.Lock()
	at := now.Add(e.pair.net.delay())
	e.pair.net.mu.Unlock()
	if at.Before(e.lastArrival) {
		at = e.lastArrival
	}
	e.lastArrival = at
	return at
}

// Close implements net.Conn. Data that was already written is still delivered.
func (c *conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.local.closed {
		return opError("close", c.local.addr, c.local.peer.addr, net.ErrClosed)
	}
	c.local.closed = true
	c.local.peer.fin = true
	if c.local.peer.closed {
		c.unregister()
	}
	c.notify()
	return nil
}

// CloseWrite closes the write side of the connection. Reads continue to work.
func (c *conn) CloseWrite() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.local.closed {
		return opError("close", c.local.addr, c.local.peer.addr, net.ErrClosed)
	}
	c.local.peer.fin = true
	c.notify()
	return nil
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.local.addr }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.local.peer.addr }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error { return c.setDeadlines(&t, &t) }

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(&t, nil) }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(nil, &t) }

func (c *conn) setDeadlines(read, write *time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.local.closed {
		return opError("set", c.local.addr, c.local.peer.addr, net.ErrClosed)
	}
	if read != nil {
		c.local.readDeadline = *read
	}
	if write != nil {
		c.local.writeDeadline = *write
	}
	c.notify()
	return nil
}

// wait blocks until the connection or the network changes, or until the given time if it is not zero.
func wait(wake, changed <-chan struct{}, until time.Time) {
	var timer <-chan time.Time
	if !until.IsZero() {
		t := time.NewTimer(time.Until(until))
		defer t.Stop()
		timer = t.C
	}
	select {
	case <-wake:
	case <-changed:
	case <-timer:
	}
}

func expired(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// earlier returns the earlier of two times, ignoring a zero time.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

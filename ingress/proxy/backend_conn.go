package proxy

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// idleCheckInterval is how often a connPool closes the connections that have expired or that a backend has closed.
const idleCheckInterval = time.Second

var (
	errNotIdle        = errors.New("the backend has closed an idle connection or sent unrequested data")
	errHeaderTooLarge = errors.New("the response headers are too large")
)

// backendConn is an HTTP/1.1 connection to a backend. It has no goroutines: the handler that has taken it from the pool
// writes the request and reads the response.
type backendConn struct {
	addr   string
	conn   net.Conn
	socket syscall.RawConn // nil if conn is simulated; it is then never reused
	close  func()          // may be called from any goroutine
	in     *bufio.Reader
	out    *bufio.Writer

	idleSince  time.Time // zero until the connection has carried a request
	wrote      bool      // a part of the current request has been written
	readLimit  int64     // how many more bytes may be read
	beforeRead func()    // if not nil, called once before the next read, which may block

	// The state of send, which a closure would allocate for each request.
	onReadable func(fd uintptr) bool // sendIfIdle
	unsent     *http.Request
	sendErr    error
}

// Read implements io.Reader.
func (c *backendConn) Read(b []byte) (int, error) {
	if c.readLimit <= 0 {
		return 0, errHeaderTooLarge
	}
	if f := c.beforeRead; f != nil {
		c.beforeRead = nil
		f()
	}
	n, err := c.conn.Read(b[:min(int64(len(b)), c.readLimit)])
	c.readLimit -= int64(n)
	return n, err
}

// Write implements io.Writer.
func (c *backendConn) Write(b []byte) (int, error) {
	n, err := c.conn.Write(b)
	c.wrote = c.wrote || n > 0
	return n, err
}

// abandon closes the connection, and discards a request that is still being retransmitted.
func (c *backendConn) abandon() {
	if c.socket != nil && tcpInfo(c.socket).Retransmits > 0 {
		discardOnClose(c.socket)
	}
	_ = c.conn.Close()
}

func (c *backendConn) reused() bool { return !c.idleSince.IsZero() }

// send writes a request that has no body. It writes nothing to a connection on which anything has arrived since the
// last response, because that would be taken for the response to this request.
func (c *backendConn) send(req *http.Request) error {
	c.wrote = false
	if !c.reused() {
		return c.write(req)
	}
	// Writing from within the read lets the check replace the first attempt to read the response, which would find
	// nothing yet.
	c.unsent, c.sendErr = req, nil
	err := c.socket.Read(c.onReadable)
	return cmp.Or(c.sendErr, err)
}

// sendIfIdle is called once to write the request, and again when the response has arrived.
func (c *backendConn) sendIfIdle(fd uintptr) (done bool) {
	req := c.unsent
	if req == nil {
		return true
	}

	c.unsent, c.sendErr = nil, errNotIdle
	if isIdle(fd) {
		c.sendErr = c.write(req)
	}
	return c.sendErr != nil
}

func (c *backendConn) write(req *http.Request) error {
	if err := req.Write(c.out); err != nil {
		return err
	}
	return c.out.Flush()
}

// isIdle reports whether a non-blocking socket is open and has nothing to read. If not, it may consume a byte.
func isIdle(fd uintptr) bool {
	var b [1]byte
	_, err := unix.Read(int(fd), b[:])
	return errors.Is(err, unix.EAGAIN)
}

func (c *backendConn) expired(now time.Time) bool { return now.Sub(c.idleSince) >= backendIdleTimeout }

// connPool holds the idle connections to backends. It is safe for concurrent use.
type connPool struct {
	dialContext func(ctx context.Context, network, addr string) (net.Conn, error)

	mu   sync.Mutex
	idle map[string][]*backendConn // by address, the most recently used last; nil unless a check is scheduled
}

// dial opens a new connection.
func (p *connPool) dial(ctx context.Context, addr string) (*backendConn, error) {
	conn, err := p.dialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	c := &backendConn{addr: addr, conn: conn}
	c.in, c.out = bufio.NewReader(c), bufio.NewWriter(c)
	c.onReadable, c.close = c.sendIfIdle, c.abandon
	if tcp, ok := conn.(*net.TCPConn); ok {
		c.socket, _ = tcp.SyscallConn() // fails only for a nil connection
	}
	return c, nil
}

// get returns the most recently used connection to an address, or a new one.
func (p *connPool) get(ctx context.Context, addr string) (*backendConn, error) {
	p.mu.Lock()
	all := p.idle[addr]
	if last := len(all) - 1; last >= 0 && !all[last].expired(time.Now()) {
		c := all[last]
		p.idle[addr] = slices.Delete(all, last, last+1)
		p.mu.Unlock()
		return c, nil
	}
	p.mu.Unlock()
	return p.dial(ctx, addr)
}

// put takes over a connection whose response has been read completely.
func (p *connPool) put(c *backendConn) {
	c.idleSince, c.beforeRead = time.Now(), nil
	if c.socket == nil || c.in.Buffered() > 0 || !p.add(c) {
		c.close()
	}
}

func (p *connPool) add(c *backendConn) (added bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.idle == nil {
		p.idle = map[string][]*backendConn{}
		time.AfterFunc(idleCheckInterval, p.check)
	}
	all := p.idle[c.addr]
	if len(all) >= maxIdlePerBackend {
		return false
	}
	p.idle[c.addr] = append(all, c)
	return true
}

// check closes the idle connections that can no longer be used.
func (p *connPool) check() {
	for _, c := range p.takeUnusable(time.Now()) {
		c.close()
	}
}

// takeUnusable removes the connections that can no longer be used, and schedules the next check if any are left.
func (p *connPool) takeUnusable(now time.Time) (unusable []*backendConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for addr, all := range p.idle {
		p.idle[addr] = slices.DeleteFunc(all, func(c *backendConn) bool {
			usable := false
			if !c.expired(now) {
				_ = c.socket.Control(func(fd uintptr) { usable = isIdle(fd) }) // fails only if it is closed
			}
			if !usable {
				unusable = append(unusable, c)
			}
			return !usable
		})
		if len(p.idle[addr]) == 0 {
			delete(p.idle, addr)
		}
	}
	if len(p.idle) == 0 {
		p.idle = nil
	} else {
		time.AfterFunc(idleCheckInterval, p.check)
	}
	return unusable
}

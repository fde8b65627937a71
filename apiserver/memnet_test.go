package apiserver

import (
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
)

// memNet is an in-memory network of pipes. An address without a listener refuses connections, and a blackholed address
// never completes them.
type memNet struct {
	mu         sync.Mutex
	listeners  map[string]*memListener
	blackholed map[string]bool
}

func newMemNet() *memNet {
	return &memNet{listeners: map[string]*memListener{}, blackholed: map[string]bool{}}
}

func (n *memNet) Listen(addr string) *memListener {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &memListener{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
	n.listeners[addr] = l
	return l
}

func (n *memNet) setBlackholed(addr string, blackholed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.blackholed[addr] = blackholed
}

func (n *memNet) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.DialAs(ctx, addr, func(c net.Conn) net.Conn { return c })
}

// DialAs is like Dial, but wraps the server's end of the connection to give it the client's identity.
func (n *memNet) DialAs(ctx context.Context, addr string, authenticate func(net.Conn) net.Conn) (net.Conn, error) {
	n.mu.Lock()
	l, blackholed := n.listeners[addr], n.blackholed[addr]
	n.mu.Unlock()
	if blackholed {
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Net: "mem", Err: ctx.Err()}
	}
	refused := &net.OpError{Op: "dial", Net: "mem", Err: syscall.ECONNREFUSED}
	if l == nil {
		return nil, refused
	}
	local, remote := net.Pipe()
	remote = authenticate(remote)
	select {
	case l.conns <- remote:
		l.track(remote)
		return local, nil
	case <-l.done:
		return nil, refused
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

type memListener struct {
	addr  string
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once

	mu       sync.Mutex
	accepted []net.Conn
}

func (l *memListener) track(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accepted = append(l.accepted, c)
}

func (l *memListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *memListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

// cut closes every connection, as the kernel does when a process dies.
func (l *memListener) cut() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	for _, c := range l.accepted {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

func (l *memListener) Addr() net.Addr { return memAddr(l.addr) }

type memAddr string

func (memAddr) Network() string { return "mem" }

func (a memAddr) String() string { return string(a) }

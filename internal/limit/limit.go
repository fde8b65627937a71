package limit

import (
	"context"
	"net"
	"net/netip"
	"sync"
)

// Counter counts the resources in use per key. The zero value is ready to use.
type Counter[K comparable] struct {
	mu    sync.Mutex
	inUse map[K]int
}

// Acquire increments the count for key unless it has reached limit, and reports whether it did. A limit of 0 means
// unlimited.
func (c *Counter[K]) Acquire(key K, limit int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if limit > 0 && c.inUse[key] >= limit {
		return false
	}
	if c.inUse == nil {
		c.inUse = map[K]int{}
	}
	c.inUse[key]++
	return true
}

// Release undoes a successful Acquire.
func (c *Counter[K]) Release(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inUse[key]--
	if c.inUse[key] <= 0 {
		delete(c.inUse, key)
	}
}

// Queue is a first-in, first-out semaphore for each key. The zero value is ready to use.
type Queue[K comparable] struct {
	mu   sync.Mutex
	keys map[K]*semaphore
}

type semaphore struct {
	slots chan struct{}
	users int // number of holders and waiters
}

// Acquire blocks until key has fewer than limit holders or ctx is done. All callers must pass the same limit for a key.
func (q *Queue[K]) Acquire(ctx context.Context, key K, limit int) (release func(), err error) {
	q.mu.Lock()
	s := q.keys[key]
	if s == nil {
		if q.keys == nil {
			q.keys = map[K]*semaphore{}
		}
		s = &semaphore{slots: make(chan struct{}, limit)}
		q.keys[key] = s
	}
	s.users++
	q.mu.Unlock()
	unref := func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		s.users--
		if s.users == 0 {
			delete(q.keys, key)
		}
	}
	select {
	case s.slots <- struct{}{}:
		return func() {
			<-s.slots
			unref()
		}, nil
	case <-ctx.Done():
		unref()
		return nil, context.Cause(ctx)
	}
}

// Client returns the key that identifies the client at a remote address: its IPv4 address, or its IPv6 /64 network,
// because a host can choose any address in that network. It returns "" if remote has no IP address, as for a Unix
// socket.
func Client(remote string) string {
	addr, err := netip.ParseAddrPort(remote)
	if err != nil {
		return ""
	}
	ip := addr.Addr().Unmap()
	if ip.Is4() {
		return ip.String()
	}
	return netip.PrefixFrom(ip, 64).Masked().String()
}

// Listener closes new connections of a client that is at its limit.
type Listener struct {
	net.Listener
	// Limit returns the client key of a connection and that client's connection limit; 0 means unlimited.
	Limit func(net.Conn) (client string, limit int)
	// Rejected is called for each connection that is closed because of the limit.
	Rejected func(client string)

	open Counter[string]
}

// Accept returns the next connection within the limit, as a *Conn.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		client, limit := l.Limit(c)
		if l.open.Acquire(client, limit) {
			return &Conn{Conn: c, release: sync.OnceFunc(func() { l.open.Release(client) })}, nil
		}
		l.Rejected(client)
		_ = c.Close() // nothing was sent on it
	}
}

// Conn is a connection that counts toward its client's limit until it is closed.
type Conn struct {
	net.Conn
	release func()
}

// Close closes the connection.
func (c *Conn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

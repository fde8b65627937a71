package limit

import (
	"context"
	"net"
	"net/netip"
	"sync"
)

// Counter counts what each key has in use. The zero value is ready to use.
type Counter[K comparable] struct {
	mu    sync.Mutex
	inUse map[K]int
}

// Acquire counts one more for key and returns true, unless key already has most. If most is 0, there is no limit.
func (c *Counter[K]) Acquire(key K, most int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if most > 0 && c.inUse[key] >= most {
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
	users int // that hold a slot or wait for one
}

// Acquire waits until fewer than most hold key, or ctx is done. All callers must pass the same most for a key.
func (q *Queue[K]) Acquire(ctx context.Context, key K, most int) (release func(), err error) {
	q.mu.Lock()
	s := q.keys[key]
	if s == nil {
		if q.keys == nil {
			q.keys = map[K]*semaphore{}
		}
		s = &semaphore{slots: make(chan struct{}, most)}
		q.keys[key] = s
	}
	s.users++
	q.mu.Unlock()
	leave := func() {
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
			leave()
		}, nil
	case <-ctx.Done():
		leave()
		return nil, context.Cause(ctx)
	}
}

// Client returns the key of the client at a remote address: its IPv4 address, or its IPv6 /64 network, because a host
// can choose any address in that. It returns "" if there is no IP address, as for a Unix socket.
func Client(remote string) string {
	at, err := netip.ParseAddrPort(remote)
	if err != nil {
		return ""
	}
	ip := at.Addr().Unmap()
	if ip.Is4() {
		return ip.String()
	}
	return netip.PrefixFrom(ip, 64).Masked().String()
}

// Listener closes new connections of a client that is at its limit.
type Listener struct {
	net.Listener
	// Limit returns the client of a connection and how many connections it may have; 0 means any number.
	Limit func(net.Conn) (client string, most int)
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
		client, most := l.Limit(c)
		if l.open.Acquire(client, most) {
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

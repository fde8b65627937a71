package limit

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Unverified bounds the connections whose sender has not authenticated. At a limit, it closes the oldest connection of
// the client that uses the most, so a new connection is never refused because of other clients.
type Unverified struct {
	MaxConns int
	MaxBytes int           // read from all open connections together
	MaxAge   time.Duration // of one connection

	mu           sync.Mutex
	clients      map[string]*unverifiedClient
	conns, bytes int
}

type unverifiedClient struct {
	conns []*UnverifiedConn // oldest first
	bytes int
}

// UnverifiedConn counts toward the limits until it is closed or verified.
type UnverifiedConn struct {
	net.Conn
	set      *Unverified
	client   string
	released atomic.Bool

	// guarded by set.mu
	bytes  int
	expiry *time.Timer
}

// Add applies the limits to a new connection.
func (u *Unverified) Add(raw net.Conn) *UnverifiedConn {
	c := &UnverifiedConn{Conn: raw, set: u, client: Client(raw.RemoteAddr().String())}

	u.mu.Lock()
	defer u.mu.Unlock()
	if u.conns >= u.MaxConns {
		u.evict(func(client *unverifiedClient) int { return len(client.conns) })
	}

	if u.clients == nil {
		u.clients = map[string]*unverifiedClient{}
	}
	if u.clients[c.client] == nil {
		u.clients[c.client] = &unverifiedClient{}
	}
	u.clients[c.client].conns = append(u.clients[c.client].conns, c)
	u.conns++
	c.expiry = time.AfterFunc(u.MaxAge, func() { _ = c.Close() })
	return c
}

// evict closes a connection of the client with the highest usage. The caller holds u.mu.
func (u *Unverified) evict(usage func(*unverifiedClient) int) {
	var largest *unverifiedClient
	for _, client := range u.clients {
		if largest == nil || usage(client) > usage(largest) {
			largest = client
		}
	}

	oldest := largest.conns[0]
	u.release(oldest)
	_ = oldest.Conn.Close() // its reader sees the error
}

// release stops counting a connection. The caller holds u.mu.
func (u *Unverified) release(c *UnverifiedConn) {
	if c.released.Swap(true) {
		return
	}
	c.expiry.Stop()

	client := u.clients[c.client]
	client.conns = slices.DeleteFunc(client.conns, func(other *UnverifiedConn) bool { return other == c })
	client.bytes -= c.bytes
	u.conns--
	u.bytes -= c.bytes
	if len(client.conns) == 0 {
		delete(u.clients, c.client)
	}
}

// Read reads from the connection.
func (c *UnverifiedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if !c.released.Load() {
		c.count(n)
	}
	return n, err
}

func (c *UnverifiedConn) count(n int) {
	u := c.set
	u.mu.Lock()
	defer u.mu.Unlock()
	if c.released.Load() {
		return
	}

	c.bytes += n
	u.clients[c.client].bytes += n
	u.bytes += n
	for u.bytes > u.MaxBytes {
		u.evict(func(client *unverifiedClient) int { return client.bytes })
	}
}

// Verified exempts the connection from the limits.
func (c *UnverifiedConn) Verified() {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	c.set.release(c)
}

// Close closes the connection.
func (c *UnverifiedConn) Close() error {
	c.Verified()
	return c.Conn.Close()
}

package proxy

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// connUsers holds the requests that use a connection to a backend. It is safe for concurrent use.
type connUsers struct {
	mu  sync.Mutex
	all []connUser // includes some that have ended
}

type connUser struct {
	since     time.Time
	done      <-chan struct{}
	responded *atomic.Bool
}

func (u connUser) ended() bool {
	select {
	case <-u.done:
		return true
	default:
		return false
	}
}

func (c *connUsers) add(u connUser) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if len(c.all) == cap(c.all) {
		c.all = slices.DeleteFunc(c.all, connUser.ended)
	}
	c.all = append(c.all, u)
}

// anyAnswered reports whether a request in progress has reached the backend.
func (c *connUsers) anyAnswered(conn *unix.TCPInfo) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	return slices.ContainsFunc(c.all, func(u connUser) bool {
		return !u.ended() && (u.responded.Load() || !unanswered(conn, time.Since(u.since)))
	})
}

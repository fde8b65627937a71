package limit

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Errors of Claim.Grow.
var (
	// ErrShare indicates that the client or its group holds as much of a pool as it may.
	ErrShare = errors.New("the share is used up")
	// ErrFull indicates that the pool has too little left.
	ErrFull = errors.New("the pool is used up")
)

// Pool divides an amount, such as request slots or bytes of memory, among groups of clients. Beyond its first claim, a
// group may hold no more than it leaves free: half of the pool if it is alone, a quarter after that, and so on. Unlike
// fixed shares, this leaves room for a new group while several others take all that they can.
type Pool struct {
	Size int

	mu              sync.Mutex
	used            int
	groups, clients map[string]int
	released        chan struct{} // closed by the next release; nil if no claim waits
}

// Used returns the sum of all claims.
func (p *Pool) Used() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// Claim is the part of a pool that one operation holds. It is not safe for concurrent use.
type Claim struct {
	Pool        *Pool
	Group       string // "" for a client to which only ClientLimit applies
	Client      string
	ClientLimit int // for all claims of Client together; 0 means unlimited

	held int
}

// Grow raises the claim to at least n, waiting at most the given time. It holds nothing while it waits, so that claims
// cannot deadlock, and nothing after an error.
func (c *Claim) Grow(ctx context.Context, n int, wait time.Duration) error {
	if n <= c.held {
		return nil
	}
	c.Release()

	released, err := c.take(n)
	if err == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for err != nil {
		select {
		case <-released:
			released, err = c.take(n)
		case <-ctx.Done():
			return err
		}
	}
	return nil
}

// take claims n. After an error, the channel is closed when another attempt may succeed.
func (c *Claim) take(n int) (released <-chan struct{}, err error) {
	p := c.Pool
	p.mu.Lock()
	defer p.mu.Unlock()

	left, group := p.Size-p.used-n, p.groups[c.Group]
	switch {
	case left < 0:
		err = ErrFull
	case c.ClientLimit > 0 && p.clients[c.Client]+n > c.ClientLimit, c.Group != "" && group > 0 && group+n > left:
		err = ErrShare
	default:
		c.add(n)
		return nil, nil
	}

	if p.released == nil {
		p.released = make(chan struct{})
	}
	return p.released, err
}

// Release returns what the claim holds, which may be nothing.
func (c *Claim) Release() {
	if c.held == 0 {
		return
	}
	p := c.Pool
	p.mu.Lock()
	defer p.mu.Unlock()

	c.add(-c.held)
	if p.released != nil {
		close(p.released)
		p.released = nil
	}
}

// add changes the claim by n. The caller holds the pool's lock.
func (c *Claim) add(n int) {
	p := c.Pool
	if p.groups == nil {
		p.groups, p.clients = map[string]int{}, map[string]int{}
	}
	c.held += n
	p.used += n
	p.groups[c.Group] += n
	p.clients[c.Client] += n

	if p.groups[c.Group] == 0 {
		delete(p.groups, c.Group)
	}
	if p.clients[c.Client] == 0 {
		delete(p.clients, c.Client)
	}
}

package addrwatch

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
)

// maxCacheAge limits how long a change can go unnoticed if the kernel does not announce it.
const maxCacheAge = 30 * time.Second

// CachedLinks returns a function like ReadLinks that lists the addresses again only if they may have changed. It is not
// safe for concurrent use.
func CachedLinks(ctx context.Context) func() (Links, error) {
	c := &cache{read: ReadLinks, subscribe: netlink.AddrSubscribe}
	return func() (Links, error) { return c.get(ctx) }
}

type cache struct {
	read      func() (Links, error)
	subscribe func(updates chan<- netlink.AddrUpdate, done <-chan struct{}) error

	subscribed, changed atomic.Bool
	links               Links // nil after an error
	readAt              time.Time
}

func (c *cache) get(ctx context.Context) (_ Links, err error) {
	if !c.subscribed.Load() {
		c.watch(ctx)
		c.links = nil
	}

	if c.changed.Swap(false) || c.links == nil || time.Since(c.readAt) >= maxCacheAge {
		c.links, err = c.read()
		c.readAt = time.Now()
	}
	return c.links, err
}

// watch subscribes to changes. The subscription ends with ctx, or when the kernel drops a notification.
func (c *cache) watch(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	updates := make(chan netlink.AddrUpdate)
	if c.subscribe(updates, ctx.Done()) != nil { // get then reads every time
		cancel()
		return
	}

	c.subscribed.Store(true)
	go func() { // ends with the subscription
		defer cancel()
		for range updates {
			c.changed.Store(true)
		}
		c.subscribed.Store(false)
	}()
}

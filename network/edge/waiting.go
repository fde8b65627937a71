package edge

import (
	"context"

	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/state"
)

// reportWaiting sends the agents the services for which the proxy holds requests, until ctx is canceled. They are part
// of every status, so an agent that connects later learns them too.
func (c *child) reportWaiting(ctx context.Context) error {
	for {
		waiting, changed := c.proxy.Waiting()
		c.mu.Lock()
		c.status.Waiting = waiting
		for conn, ready := range c.agents {
			if ready {
				c.sendStatus(conn)
			}
		}
		c.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Waiting returns the services for which the edge holds requests, and a channel that is closed when they may have
// changed.
func (p *Process) Waiting() ([]state.ServiceKey, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status.child.Waiting, p.status.changed
}

// Refuse makes the edge fail the requests that it holds for the given services. The refusals are not sent again if the
// connection to the edge breaks.
func (p *Process) Refuse(all []proxy.Refusal) {
	if len(all) == 0 {
		return
	}
	p.mu.Lock()
	p.refusals = all
	p.mu.Unlock()
	p.wake()
}

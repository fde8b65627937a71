package node

import (
	"context"
	"slices"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// withConditions returns the latest fingerprint with the current conditions.
func (c *Client) withConditions() *state.Node {
	node := *c.current()
	if c.cfg.Conditions != nil {
		node.Conditions = c.cfg.Conditions()
	}
	return &node
}

// reportConditions registers the node again when its conditions have changed or a registration has failed, until ctx is
// canceled. It does not wait for a new fingerprint, which a hanging disk can block.
func (c *Client) reportConditions(ctx context.Context) error {
	for pause.Aligned(ctx, c.Period()) == nil {
		c.observeHostNetworks(ctx)

		c.Link.mu.Lock()
		registered, uncertain := c.registered, c.uncertain
		c.Link.mu.Unlock()

		connected := registered != nil && c.Health() == nil
		if !connected || !uncertain && slices.Equal(registered.Conditions, c.withConditions().Conditions) {
			continue
		}
		if err := c.register(ctx); err != nil { // no condition: it could not be reported either
			c.log.Debug("cannot report the node's conditions", "error", err)
		}
	}
	return ctx.Err()
}

package node

import "github.com/drover-io/drover/state"

// LatestFingerprint returns what the node last found out about itself. The caller must not modify it.
func (c *Client) LatestFingerprint() *state.Node { return c.current() }

package node

import (
	"cmp"

	"github.com/drover-io/drover/state"
)

// Region holds a node's copy of state.Snapshot.RegionName. Its methods must not block.
type Region interface {
	// Name returns the name, or "" if the cluster stores none.
	Name() string
	// SetName replaces the name, and reports whether it has changed.
	SetName(name string) (changed bool)
}

// setRegion records the name from a poll response.
func (c *Client) setRegion(name string) {
	if c.cfg.StoredRegion != nil && c.cfg.StoredRegion.SetName(name) {
		c.runner.NodeChanged()
	}
}

// withRegion returns the node as its tasks see it. The fingerprint keeps the configured region, so that a new name
// requires no registration.
func (c *Client) withRegion() *state.Node {
	node := *c.current()
	if c.cfg.StoredRegion != nil {
		node.Region = cmp.Or(c.cfg.StoredRegion.Name(), node.Region)
	}
	return &node
}

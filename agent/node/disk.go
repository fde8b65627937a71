package node

import (
	"github.com/drover-io/drover/runtime/containerd"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/state"
)

func (c *Client) diskConfig() *diskspace.Config {
	cfg := diskspace.DefaultConfig(c.cfg.DataDir)
	cfg.GCPercent, cfg.Reserved = c.cfg.Client.GCDiskPercent, int64(c.cfg.Client.Reserved.DiskMB)<<20
	cfg.Stat = c.spaceWithoutTrash
	cfg.Changed = func() {
		c.diskChanged.Store(true)
		c.LookAgain()
	}
	if ctr, ok := c.drivers["containerd"].(*containerd.Driver); ok {
		cfg.ImageDir = ctr.ImageDir
	}
	return cfg
}

// describeDisk corrects the node's disk capacity, which is the free space so far, for what allocations have written.
func (c *Client) describeDisk(node *state.Node) {
	if c.Link == nil { // Open calls it again
		return
	}
	if mb, ok := c.runner.DiskCapacityMB(); ok {
		node.Resources.DiskMB = mb
	}
}

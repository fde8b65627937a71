package node

import (
	"context"

	"github.com/drover-io/drover/apiserver"
	"github.com/drover-io/drover/images/imagenode"
	"github.com/drover-io/drover/runtime"
)

var (
	_ apiserver.Images        = (*imagenode.Manager)(nil)
	_ apiserver.ImageRestorer = (*imagenode.Manager)(nil)
)

// openImages returns a manager for the driver that stores images, or nil if there is no such driver.
func (c *Client) openImages() *imagenode.Manager {
	for _, d := range c.drivers {
		store, ok := d.(runtime.ImageStore)
		if !ok {
			continue
		}
		return imagenode.New(store, imagenode.Config{
			NodeID:    c.cfg.NodeID,
			NodeName:  c.cfg.Name,
			Site:      c.cfg.Site,
			ClusterID: c.agent.ClusterID,
			Boot:      c.agent.Boot,
			HasPolled: func() bool { return c.hasPolled() }, // c.Link is not set yet
			Node:      c.current,
			Peers:     c.peers,
			Logger:    c.cfg.Logger.Named("images"),
			Assigned:  func() []runtime.Local { return c.runner.Assigned() }, // c.runner is not set yet
			Pull: func(ctx context.Context, task runtime.TaskID, image string) error {
				return c.runner.PullImage(ctx, task, image)
			},
		})
	}
	return nil
}

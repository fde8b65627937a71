package node

import (
	"context"
	"net"

	"github.com/drover-io/drover/api"
)

// signIdentity requests the token of a task's workload identity from the servers.
func (c *Client) signIdentity(ctx context.Context, allocID, task, name string) (token string, err error) {
	req := &api.IdentityRequest{NodeID: c.cfg.NodeID, AllocID: allocID, Task: task, Name: name}
	err = c.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		resp, err := peer.NodeIdentity(ctx, req)
		if err == nil {
			token = resp.Token
		}
		return err
	})
	return token, err
}

// TaskListener returns the connections that tasks make to their API sockets, or nil on a simulated node.
func (c *Client) TaskListener() net.Listener { return c.runner.TaskListener() }

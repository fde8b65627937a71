package node

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// readVariables fetches the variables that a task reads from the servers.
func (c *Client) readVariables(
	ctx context.Context, a *state.Alloc, task, path string, below bool,
) ([]templates.Variable, error) {
	path, version := templates.SplitVersion(path)
	var resp *api.VariablesResponse
	err := c.peers.Each(ctx, func(ctx context.Context, peer *api.Client) (err error) {
		resp, err = peer.NodeVariables(ctx, &api.VariablesRequest{
			NodeID: c.cfg.NodeID, AllocID: a.ID, Task: task, Path: path, Below: below, Index: a.ReadsAt(),
			Version: version,
		})
		return err
	})
	switch {
	case errors.Is(err, api.ErrForbidden), errors.Is(err, api.ErrInvalid), errors.Is(err, api.ErrConflict):
		return nil, fmt.Errorf("%w: %w", err, runtime.ErrNotRetryable)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", err, runtime.ErrUnavailable)
	}
	all := make([]templates.Variable, len(resp.Variables))
	for i, v := range resp.Variables {
		all[i] = templates.Variable{
			Path: v.Path, Namespace: v.Namespace, Items: v.Items, Index: v.ModifyIndex,
			Version: v.Version, CreateIndex: v.CreateIndex, CreateTime: v.CreateTime, ModifyTime: v.ModifyTime,
			Awaited: resp.Awaited[v.Path],
		}
	}
	return all, nil
}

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

// readRegistryLogin implements runtime.Config.RegistryLogin.
func (c *Client) readRegistryLogin(ctx context.Context, a *state.Alloc, host string) (user, secret string, err error) {
	req := &api.NodeLoginRequest{NodeID: c.cfg.NodeID, AllocID: a.ID, Host: host}
	err = c.peers.Each(ctx, func(ctx context.Context, peer *api.Client) error {
		login, err := peer.NodeRegistryLogin(ctx, req)
		if err == nil {
			user, secret = login.Username, login.Password
		}
		return err
	})
	return user, secret, err
}

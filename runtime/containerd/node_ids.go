package containerd

import (
	"context"
	"errors"
	"os"
	"strings"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/namespaces"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
)

// NodeIDs returns the node IDs in the labels of the containers that were created for cfg.DataDir, for an agent that has
// lost its ID. It does not start a daemon. If a built-in daemon is still running although its directory was removed,
// NodeIDs queries it and then kills it with its containers: without its database it is useless and would block its
// successor.
func NodeIDs(ctx context.Context, cfg Config) ([]string, error) {
	if cfg.Namespace == "" {
		cfg.Namespace = "drover"
	}
	if cfg.Address != "" {
		return nodeIDsAt(ctx, cfg, cfg.Address)
	}

	ids, err := killOrphanedDaemon(ctx, cfg)
	return append(ids, idsOnHost(ctx, cfg, HostAddress)...), err
}

// nodeIDsAt reads the node IDs from the daemon at address.
func nodeIDsAt(ctx context.Context, cfg Config, address string) ([]string, error) {
	c, err := client.New(address)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }() // nothing was written
	ctx = namespaces.WithNamespace(ctx, cfg.Namespace)
	list, err := c.ContainerService().List(ctx)
	if err != nil {
		return nil, images.WrapDaemonError(err, "list containers")
	}
	var ids []string
	for _, x := range list {
		// Agents may share a daemon. A container belongs to this data directory if it mounts paths below it.
		if id := x.Labels[runtime.LabelNode]; id != "" && x.Spec != nil && strings.Contains(string(x.Spec.GetValue()),
			`"`+cfg.DataDir+"/") {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// killOrphanedDaemon kills a built-in daemon that has lost its directory, with all its containers, and returns their
// node IDs.
func killOrphanedDaemon(ctx context.Context, cfg Config) ([]string, error) {
	d := NewDaemon(DaemonConfig{Dir: cfg.dir(), Logger: cfg.Logger})
	if d.PID() != 0 || !isListening(d.Address()) {
		return nil, nil
	}
	pid, err := peerPID(d.Address())
	if err != nil {
		return nil, err
	}
	ids, err := nodeIDsAt(ctx, cfg, d.Address())
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{}
	for _, id := range ids {
		if seen[id] {
			continue
		}
		seen[id] = true
		if err := removeNodeContainers(ctx, cfg, d.Address(), id); err != nil {
			return nil, err
		}
	}
	process, err := os.FindProcess(pid)
	if err != nil {
		return nil, err
	}
	if err := process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return nil, err
	}
	if cfg.Logger != nil {
		cfg.Logger.Warn("stopped the built-in containerd: its directory was removed", "pid", pid)
	}
	return ids, nil
}

// removeNodeContainers removes all containers of a node from the daemon at address.
func removeNodeContainers(ctx context.Context, cfg Config, address, nodeID string) error {
	cfg.Address, cfg.NodeID = address, nodeID
	d, err := Open(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = d.Close() }() // there is no state to lose
	found, err := d.List(ctx)
	if err != nil {
		return err
	}
	for _, f := range found {
		if err := d.Remove(ctx, f.ID); err != nil {
			return err
		}
	}
	return nil
}

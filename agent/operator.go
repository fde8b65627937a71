package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	goruntime "runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/runtime"
)

// Join joins the gossip pool through the given addresses and returns the number of agents it reached.
func (a *Agent) Join(ctx context.Context, addrs []string) (int, error) {
	full, err := a.withGossipPort(addrs)
	if err != nil {
		return 0, api.NewError(api.CodeInvalid, "", "%v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	return a.members.gossip.Join(ctx, full)
}

// forceLeaveTimeout limits how long ForceLeave waits for the other servers.
const forceLeaveTimeout = 2 * time.Second

// ForceLeave removes a dead member from this agent's member list and, unless local is set, from that of every reachable
// server.
func (a *Agent) ForceLeave(ctx context.Context, id string, local bool) error {
	name := a.members.NameOf(id)
	if !a.members.forget(id) {
		return api.NewError(api.CodeConflict, "stop the agent first, or wait until gossip marks it as failed",
			"agent %s (%s) is alive", name, id)
	}
	a.log.Info("removed a failed member", "name", name, "node_id", id)
	if local {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, forceLeaveTimeout)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(16)
	for _, m := range a.members.AliveServers() {
		if m.Tags.ID == a.self.id.NodeID {
			continue
		}
		g.Go(func() error {
			defer a.panics.Recover(panics.API)
			// An unreachable server eventually drops the member automatically.
			if _, err := a.peers.To(m.Tags.PeerAddr).ForceLeave(ctx, id, true, api.WriteOptions{}); err != nil {
				a.log.Debug("cannot remove a failed member from a server", "server", m.Tags.Name, "node_id", id,
					"error", err)
			}
			return nil
		})
	}
	return g.Wait()
}

// HostStats returns the host's current resource usage.
func (a *Agent) HostStats(ctx context.Context) (*api.HostStats, error) {
	m, err := runtime.MeasureHost(ctx, runtime.HostRoot, a.cfg.DataDir, os.Getpid())
	if errors.Is(err, os.ErrNotExist) {
		return nil, api.NewError(api.CodeUnavailable, "", "this host does not report its usage: %s", err)
	}
	if err != nil {
		return nil, fmt.Errorf("read host statistics: %w", err)
	}
	return &api.HostStats{
		NodeID: a.self.id.NodeID, Timestamp: time.Now().UnixNano(), Uptime: int64(m.Uptime.Seconds()),
		CPUPercent: m.CPUPercent, Cores: m.Cores,
		Load1: m.Load[0], Load5: m.Load[1], Load15: m.Load[2], MemTotal: m.MemTotal, MemUsed: m.MemUsed,
		DiskPath: a.cfg.DataDir, DiskTotal: m.DiskTotal, DiskUsed: m.DiskUsed, Goroutines: goruntime.NumGoroutine(),
		AgentRSS: m.RSS,
	}, nil
}

package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/logs/logsend"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/tasklog"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// idleLogPeriods is the number of lease periods after which a node without new output checks its copies.
const idleLogPeriods = 3

// restoreLogsTimeout is how long tasks wait after a reboot, so that restored output precedes their new output.
const restoreLogsTimeout = time.Second

// copyLogs keeps a copy of the tasks' recent output on a server until ctx is canceled.
func (c *Client) copyLogs(ctx context.Context) error {
	restoring, restored := context.WithTimeout(ctx, restoreLogsTimeout)
	defer restored()
	context.AfterFunc(restoring, func() { close(c.logsRestored) })

	if c.cfg.DialServer == nil {
		return nil
	}
	// These requests must not occupy the connections that renew leases.
	servers, err := peers.New(c.cfg.DialServer, c.cfg.DialServer, c.cfg.NodeID, c.cfg.Servers)
	if err != nil {
		return err
	}
	defer servers.Close()

	sender := logsend.New(logsend.Config{
		Logs: copiedLogs{c.runner, c.Link}, Servers: c.logServers,
		IdleInterval: func() time.Duration { return idleLogPeriods * c.Period() },
		Store: func(ctx context.Context, addr string, req *api.StoreLogsRequest) (*api.StoreLogsResponse, error) {
			leader, _ := c.Leader()
			req.NodeID, req.ClusterID = c.cfg.NodeID, c.agent.ClusterID()
			req.HasLeader = leader != "" && c.Health() == nil
			return servers.Server(addr).StoreLogs(ctx, req)
		},
	})

	for !sender.Restore(restoring) && restoring.Err() == nil {
		_ = pause.For(restoring, restoreLogsTimeout/20) // gossip has yet to find the servers
	}
	restored()

	for tick := time.Tick(logsend.Interval); ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick:
			condition.Observe(ctx, state.ConditionLogRetentionFailing, "", sender.Round(ctx))
		}
	}
}

// logServers returns the servers on other machines: the live ones first, in an order that spreads the nodes over them.
func (c *Client) logServers() []api.Member {
	servers := slices.DeleteFunc(c.cfg.Members(), func(m api.Member) bool {
		return !m.Server || m.ID == c.cfg.NodeID || m.Status == api.MemberLeft
	})
	rank := func(m api.Member) uint64 {
		if m.Status != api.MemberAlive {
			return 1 << 63
		}
		return xxhash.Sum64String(c.cfg.NodeID+m.ID) >> 1
	}
	slices.SortFunc(servers, func(a, b api.Member) int { return cmp.Compare(rank(a), rank(b)) })
	return servers
}

// copiedLogs implements logsend.Logs.
type copiedLogs struct {
	*runtime.Runner
	link *Link
}

// TaskLogs lists nothing unless the servers keep copies.
func (l copiedLogs) TaskLogs() []tasklog.Info {
	l.link.mu.Lock()
	retain := l.link.logs.retain
	l.link.mu.Unlock()

	if !retain {
		return nil
	}
	return l.Runner.TaskLogs()
}

// PreviousRun implements logsend.Logs.
func (l copiedLogs) PreviousRun(allocID, task string) (start, end tasklog.Offsets) {
	for i, kind := range []runtime.LogKind{runtime.Stdout, runtime.Stderr} {
		if log, err := l.OpenLog(allocID, task, kind); err == nil {
			start[i], end[i], _ = log.Previous() // zero if the run is unknown
		}
	}
	return start, end
}

package apiserver

import (
	"context"
	"io"

	"github.com/drover-io/drover/api"
)

// Tools lets an operator inspect and control one agent.
type Tools interface {
	// Monitor writes the agent's log at or above a level, one Write per line, until ctx is done. It starts with the
	// recent lines.
	Monitor(ctx context.Context, req api.MonitorRequest, w io.Writer) error
	// Join joins other agents through gossip at addrs (host or host:port) and returns how many responded.
	Join(ctx context.Context, addrs []string) (int, error)
	// ForceLeave removes a failed member. Unless local is set, it also removes the member on the other servers.
	ForceLeave(ctx context.Context, id string, local bool) error
	// Leave makes this agent leave the cluster and exit. With force, it does so even if allocations are running. On
	// error the agent stays in the cluster.
	Leave(ctx context.Context, force bool) (*api.LeaveResponse, error)
	// Snapshots lists the scheduled snapshots on this server's disk.
	Snapshots(ctx context.Context) (*api.SnapshotFiles, error)
	// IngressLogs writes the node's ingress access log, one Write per line. If req follows the log, it continues until
	// ctx is done.
	IngressLogs(ctx context.Context, req api.IngressLogsRequest, w io.Writer) error
	// HostStats reads the CPU, memory and disk usage of the node.
	HostStats(ctx context.Context) (*api.HostStats, error)
}

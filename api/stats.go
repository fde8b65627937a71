package api

import (
	"context"
	"net/url"
	"reflect"
	"strings"
	"time"
)

// AllocStats is the resource usage of an allocation.
type AllocStats struct {
	ResourceUsage ResourceUsage // the sum over its tasks
	Tasks         map[string]TaskStats
	Timestamp     int64 // the node's wall clock, nanoseconds

	History *UsageHistory `json:",omitempty"` // usage history by task; set with ?since
	Disk    *DiskStats    `json:",omitempty"` // not in MachineStats
}

// DiskStats is the disk usage that counts towards an allocation's ephemeral_disk, in bytes.
type DiskStats struct {
	Directory      uint64 // the allocation's directory, with the logs
	WritableLayers uint64 // the writable layers of its containers
	Limit          uint64 // 0 if none is enforced
}

// UsageHistory is a time series of resource usage, in steps of 10 s for the last hour or of 5 minutes for up to 3 days.
type UsageHistory struct {
	Step   int64                   // seconds
	MHz    int                     // clock speed of one core; 0 if unknown
	Series map[string][]UsagePoint // by task, or "" for a node; oldest first, omitting steps when it was not running
}

// UsagePoint holds the mean usage during one step and, if the step has several samples, the maximum.
type UsagePoint struct {
	Time        int64  // start of the step on the node's wall clock, in seconds since the Unix epoch
	CPU         uint64 // thousandths of a core
	CPUMax      uint64
	Throttled   uint64 `json:",omitempty"` // thousandths of the time that a hard limit throttled it
	Memory      uint64 // KiB
	MemoryMax   uint64
	Processes   uint64 `json:",omitempty"` // including threads
	DiskRead    uint64 `json:",omitempty"` // bytes per second
	DiskWritten uint64 `json:",omitempty"` // bytes per second
	// NetIn and NetOut are bytes per second for the whole allocation, reported on its first task. They are 0 with host
	// networking.
	NetIn  uint64 `json:",omitempty"`
	NetOut uint64 `json:",omitempty"`
}

// TaskStats is the resource usage of a task.
type TaskStats struct {
	ResourceUsage ResourceUsage
	Timestamp     int64 // the node's wall clock, nanoseconds
}

// ResourceUsage is one reading.
type ResourceUsage struct {
	CpuStats    CPUStats
	MemoryStats MemoryStats
	Processes   uint64 // including threads
}

// CPUStats is CPU usage, since the previous reading unless noted.
type CPUStats struct {
	Percent          float64 // of one core: 150 is one and a half cores
	TotalTicks       float64 // MHz
	TotalNanos       uint64  // CPU time since the start
	ThrottledPeriods uint64  // since the start: periods throttled by a hard limit
	ThrottledTime    uint64  // since the start, nanoseconds
}

// MemoryStats is memory usage in bytes.
type MemoryStats struct {
	Usage uint64 // without reclaimable page cache
	RSS   uint64 `json:",omitempty"`
	Cache uint64 `json:",omitempty"`
	Limit uint64 // 0 means none
}

// Add adds v to u.
func (u *ResourceUsage) Add(v ResourceUsage) {
	u.CpuStats.Percent += v.CpuStats.Percent
	u.CpuStats.TotalTicks += v.CpuStats.TotalTicks
	u.CpuStats.TotalNanos += v.CpuStats.TotalNanos
	u.CpuStats.ThrottledPeriods += v.CpuStats.ThrottledPeriods
	u.CpuStats.ThrottledTime += v.CpuStats.ThrottledTime
	u.MemoryStats.Usage += v.MemoryStats.Usage
	u.MemoryStats.RSS += v.MemoryStats.RSS
	u.MemoryStats.Cache += v.MemoryStats.Cache
	u.MemoryStats.Limit += v.MemoryStats.Limit
	u.Processes += v.Processes
}

// MachineStats is the resource usage of the allocations on one node.
type MachineStats struct {
	NodeID    string
	Allocs    map[string]AllocStats
	Timestamp int64 // the node's wall clock, nanoseconds
}

// HostStats is the resource usage of a node.
type HostStats struct {
	NodeID     string
	Timestamp  int64   // wall clock, nanoseconds since the Unix epoch
	Uptime     int64   // seconds
	CPUPercent float64 // of all cores, 0 to 100, right now
	Cores      int
	Load1      float64
	Load5      float64
	Load15     float64
	MemTotal   uint64 // bytes
	MemUsed    uint64 // bytes, excluding reclaimable memory
	DiskPath   string // path of the data directory
	DiskTotal  uint64 // bytes of its file system
	DiskUsed   uint64
	Goroutines int    // in the agent process
	AgentRSS   uint64 // bytes

	History *UsageHistory `json:",omitempty"` // CPU and memory history; set with ?since
}

// AllocChecks holds the health checks of an allocation by ID. The ID is the check's position in the job, starting at
// "1".
type AllocChecks map[string]CheckStatus

// CheckStatus is the current status of a health check on its node.
type CheckStatus struct {
	ID        string
	Check     string // name of the check
	Service   string
	Task      string `json:",omitempty"` // the task that it checks; empty for the whole group
	Status    string // pending, passing, warning or critical
	Output    string // output of the latest probe
	Since     int64  // when the status last changed; the node's wall clock, nanoseconds
	Timestamp int64  // time of the latest probe, like Since; 0 before the first one
}

func statsRoutes() []Route {
	return []Route{
		{
			Name: "alloc.stats", Method: get, Path: "/v1/client/allocation/{id}/stats",
			Capability: CapReadJob, Scope: ScopeObject,
			Where: AtOwner, Concurrency: 64, Response: reflect.TypeFor[AllocStats](),
			Query: []string{"since"},
			Doc:   "read the resource usage of an allocation; ?since=1h adds its history",
		},
		{
			Name: "alloc.checks", Method: get, Path: "/v1/client/allocation/{id}/checks",
			Capability: CapReadJob, Scope: ScopeObject,
			Where: AtOwner, Concurrency: 64, Response: reflect.TypeFor[AllocChecks](),
			Doc: "read the health checks of an allocation with their latest output",
		},
		{
			Name: "client.allocations.stats", Method: get, Path: "/v1/client/allocations/stats",
			Capability: CapNodeRead, Scope: ScopeFilter, Where: AtAgent, Concurrency: 32,
			Response: reflect.TypeFor[MachineStats](),
			Doc:      "read the resource usage of every allocation on a node",
		},
		{
			Name: "client.stats", Method: get, Path: "/v1/client/stats",
			Capability: CapNodeRead, Where: AtAgent, Concurrency: 32, Response: reflect.TypeFor[HostStats](),
			Query: []string{"since"},
			Doc:   "read the CPU, memory and disk usage of a node; ?since=1h adds its history",
		},
		{
			Name: "nodes.stats", Method: get, Path: "/v1/nodes/stats",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Concurrency: 16, Query: []string{"nodes"},
			Response: reflect.TypeFor[[]NodeStats](),
			Doc:      "read the CPU, memory and disk usage of up to 100 ?nodes",
		},
		{
			Name: "job.usage", Method: get, Path: "/v1/job/{id}/usage",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Concurrency: 16,
			Query: []string{"since"}, Response: reflect.TypeFor[JobUsage](),
			Doc: "read the history of a job's resource usage and ingress requests, by default for an hour",
		},
		{
			Name: "node-protocol.usage", Method: put, Path: "/v1/node-protocol/usage", Peer: PeerServer,
			Capability: CapServer, Where: Here,
			Request: reflect.TypeFor[UsageRequest](), Response: reflect.TypeFor[JobUsage](),
			Doc: "read this node's history of some allocations and services",
		},
		{
			Name: "node-protocol.stats", Method: get, Path: "/v1/node-protocol/stats", Peer: PeerServer,
			Capability: CapServer, Where: Here, Response: reflect.TypeFor[HostStats](),
			Doc: "read the CPU, memory and disk usage of this node",
		},
	}
}

// MaxStatsNodes limits the nodes in one call of NodesStats or JobUsage.
const MaxStatsNodes = 100

// NodeStats is the usage of a node, or the reason why it is unknown.
type NodeStats struct {
	NodeID string
	Stats  *HostStats `json:",omitempty"`
	Error  string     `json:",omitempty"`
}

// NodesStats reads the usage of several nodes, in the order of their IDs. A node that does not respond has an Error.
func (c *Client) NodesStats(ctx context.Context, ids []string, q QueryOptions) ([]NodeStats, QueryMeta, error) {
	return readInto[[]NodeStats](ctx, c, "nodes.stats", "", q, url.Values{"nodes": {strings.Join(ids, ",")}})
}

// PeerStats reads the usage of the agent's own node. Only servers may call it.
func (c *Client) PeerStats(ctx context.Context) (*HostStats, error) {
	return callInto[HostStats](ctx, c, apiCall{route: "node-protocol.stats"})
}

// AllocationStats reads the resource usage of an allocation.
func (c *Client) AllocationStats(ctx context.Context, id string) (*AllocStats, error) {
	return c.AllocationStatsSince(ctx, id, 0)
}

// AllocationStatsSince is like AllocationStats, but includes the history for the given period. 0 means no history.
func (c *Client) AllocationStatsSince(ctx context.Context, id string, ago time.Duration) (*AllocStats, error) {
	extra := url.Values{}
	if ago > 0 {
		extra.Set("since", ago.String())
	}
	out, _, err := readInto[*AllocStats](ctx, c, "alloc.stats", id, QueryOptions{}, extra)
	return out, err
}

// AllocationChecks returns the status and latest output of an allocation's health checks.
func (c *Client) AllocationChecks(ctx context.Context, id string) (AllocChecks, error) {
	out, _, err := readInto[AllocChecks](ctx, c, "alloc.checks", id, QueryOptions{}, nil)
	return out, err
}

// MachineStats reads the resource usage of every allocation on a node.
func (c *Client) MachineStats(ctx context.Context, ref AgentRef) (*MachineStats, error) {
	out, _, err := readInto[*MachineStats](ctx, c, "client.allocations.stats", "", QueryOptions{}, ref.query(nil))
	return out, err
}

// HostStats reads the CPU, memory and disk usage of a node.
func (c *Client) HostStats(ctx context.Context, ref AgentRef) (*HostStats, error) {
	out, _, err := readInto[*HostStats](ctx, c, "client.stats", "", QueryOptions{}, ref.query(nil))
	return out, err
}

package api

import (
	"context"
	"net/url"
	"reflect"
	"time"
)

// AllocStats is the resource usage of an allocation.
type AllocStats struct {
	ResourceUsage ResourceUsage // the sum over its tasks
	Tasks         map[string]TaskStats
	Timestamp     int64 // the node's wall clock, nanoseconds

	History *UsageHistory `json:",omitempty"` // of its tasks, with ?since
	Disk    *DiskStats    `json:",omitempty"` // not in MachineStats
}

// DiskStats is what counts towards an allocation's ephemeral_disk, in bytes.
type DiskStats struct {
	Directory      uint64 // the allocation's directory, with the logs
	WritableLayers uint64 // of its containers
	Limit          uint64 // 0 if none is enforced
}

// UsageHistory is what was used since a time: by steps of 10 s within the last hour, else of 5 minutes for 3 days.
type UsageHistory struct {
	Step   int64                   // seconds
	MHz    int                     // of a core of the node; 0 where that is not known
	Series map[string][]UsagePoint // by task, that of a node ""; oldest first, without steps in which it did not run
}

// UsagePoint is one step: means and, where a step has several samples, the highest.
type UsagePoint struct {
	Time        int64  // when it began; the node's wall clock, seconds since the Unix epoch
	CPU         uint64 // thousandths of a core
	CPUMax      uint64
	Throttled   uint64 `json:",omitempty"` // thousandths of the time in which a hard limit held it back
	Memory      uint64 // KiB
	MemoryMax   uint64
	Processes   uint64 `json:",omitempty"` // and threads
	DiskRead    uint64 `json:",omitempty"` // bytes a second
	DiskWritten uint64 `json:",omitempty"` // bytes a second
	// Bytes a second of the whole allocation, told of its first task; 0 where it shares its node's network.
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
	MemUsed    uint64 // bytes, without what can be reclaimed
	DiskPath   string // of the data directory
	DiskTotal  uint64 // bytes of its file system
	DiskUsed   uint64
	Goroutines int    // of the agent
	AgentRSS   uint64 // bytes

	History *UsageHistory `json:",omitempty"` // its CPU and memory, with ?since
}

// AllocChecks are the checks of an allocation by ID: their place in the job, from "1".
type AllocChecks map[string]CheckStatus

// CheckStatus is how a check stands on its node right now.
type CheckStatus struct {
	ID        string
	Check     string // its name
	Service   string
	Task      string `json:",omitempty"` // that it is about; "" is all of the group
	Status    string // pending, passing, warning or critical
	Output    string // of the newest result
	Since     int64  // of the status; the node's wall clock, nanoseconds
	Timestamp int64  // of the newest result, the same; 0 while there is none
}

func statsRoutes() []Route {
	return []Route{
		{
			Name: "alloc.stats", Method: get, Path: "/v1/client/allocation/{id}/stats",
			Capability: CapReadJob, Scope: ScopeObject,
			Where: AtOwner, Concurrency: 64, Response: reflect.TypeFor[AllocStats](),
			Query: []string{"since"},
			Doc:   "read the resource usage of an allocation, with ?since=1h also what it was",
		},
		{
			Name: "alloc.checks", Method: get, Path: "/v1/client/allocation/{id}/checks",
			Capability: CapReadJob, Scope: ScopeObject,
			Where: AtOwner, Concurrency: 64, Response: reflect.TypeFor[AllocChecks](),
			Doc: "read the checks of an allocation with their newest output",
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
			Doc:   "read the CPU, memory and disk usage of a node, with ?since=1h also what it was",
		},
	}
}

// AllocationStats reads the resource usage of an allocation.
func (c *Client) AllocationStats(ctx context.Context, id string) (*AllocStats, error) {
	return c.AllocationStatsSince(ctx, id, 0)
}

// AllocationStatsSince is AllocationStats with the history of so long; 0 means none.
func (c *Client) AllocationStatsSince(ctx context.Context, id string, ago time.Duration) (*AllocStats, error) {
	extra := url.Values{}
	if ago > 0 {
		extra.Set("since", ago.String())
	}
	out, _, err := readInto[*AllocStats](ctx, c, "alloc.stats", id, QueryOptions{}, extra)
	return out, err
}

// AllocationChecks reads how the checks of an allocation stand, with the newest output of each.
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

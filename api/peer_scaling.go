package api

import (
	"context"
	"time"

	"github.com/drover-io/drover/state"
)

// LoadRequest requests a node's counters for the autoscaler.
type LoadRequest struct {
	Allocs   []AllocQuery   `json:",omitempty"`
	Services []ServiceQuery `json:",omitempty"`
	// Pause lists services that are about to be scaled to zero. The ingress holds their requests for a moment.
	Pause   []state.ServiceKey `json:",omitempty"`
	History []string           `json:",omitempty"` // allocations whose usage history is summarized
}

// LoadTimeout is how long a node waits for a task's metrics and for its ingress when it serves a LoadRequest.
const LoadTimeout = time.Second

// AllocQuery names the allocations of one group on a node, and the metrics to read from each.
type AllocQuery struct {
	IDs     []string
	Metrics []state.ScalingMetric `json:",omitempty"`
	Tasks   bool                  `json:",omitempty"` // also report each task
}

// ServiceQuery names a service whose requests are counted.
type ServiceQuery struct {
	Namespace string
	Name      string
	Latency   time.Duration `json:",omitempty"` // the threshold of ServiceLoad.Slow
}

// Key returns the key of the query's result in LoadResponse.Services.
func (q ServiceQuery) Key() string { return q.Namespace + "/" + q.Name + "/" + q.Latency.String() }

// LoadResponse holds cumulative counters. Rates are the differences between two responses with the same Boot.
type LoadResponse struct {
	Boot         uint64                 // the agent's boot counter
	Uptime       time.Duration          // of the agent, by its monotonic clock
	Allocs       map[string]AllocLoad   `json:",omitempty"` // by ID; only those whose usage could be read
	Services     map[string]ServiceLoad `json:",omitempty"` // only those that the node's ingress routes
	IngressError string                 `json:",omitempty"` // why Services is unknown
	History      []UsageSummary         `json:",omitempty"`
}

// AllocLoad is the resource usage of an allocation's running tasks.
type AllocLoad struct {
	CPU         time.Duration // CPU time since the tasks started
	MemoryBytes uint64
	Metrics     []MetricReading     `json:",omitempty"` // in the order of the query
	Tasks       map[string]TaskLoad `json:",omitempty"`
}

// TaskLoad is the resource usage of a running task.
type TaskLoad struct {
	CPU         time.Duration // CPU time since the task started
	MemoryBytes uint64
}

// UsageSummary summarizes the usage history of one task of an allocation.
type UsageSummary struct {
	AllocID    string
	Task       string
	Length     time.Duration // the time that the history covers
	Age        time.Duration // the time since its end
	PeakMemory uint64        // KiB
	// CPU counts the 5-minute steps by their mean usage in thousandths of a core, rounded up to two digits.
	CPU map[uint64]int `json:",omitempty"`
}

// MetricReading is the sum of the series of a task's metric.
type MetricReading struct {
	Name    string
	Value   float64
	Counter bool   `json:",omitempty"`
	Error   string `json:",omitempty"` // why there is no value
}

// ServiceLoad counts the requests that a node's ingress has tried to forward to a service.
type ServiceLoad struct {
	Arrived   uint64        `json:",omitempty"`
	Responded uint64        `json:",omitempty"` // an allocation has started a response
	Finished  uint64        `json:",omitempty"` // responded or failed
	Slow      float64       `json:",omitempty"` // finished later than the query's Latency; an estimate
	Waited    time.Duration `json:",omitempty"` // total time until they finished
	Open      int64         `json:",omitempty"` // in progress now, including streams and WebSockets

	Streams     uint64 `json:",omitempty"` // TCP connections and UDP sessions
	OpenStreams int64  `json:",omitempty"`
}

// NodeLoad reads a node's counters for the autoscaler.
func (c *Client) NodeLoad(ctx context.Context, req *LoadRequest) (*LoadResponse, error) {
	return callInto[LoadResponse](ctx, c, apiCall{route: "node-protocol.load", body: req})
}

// WakeRequest names the services for which a node's ingress holds requests. It affects only groups that scale to zero.
type WakeRequest struct {
	NodeID    string
	ClusterID string
	Services  []state.ServiceKey // at most MaxWakeServices
}

// MaxWakeServices limits WakeRequest.Services.
const MaxWakeServices = 1000

// WakeResponse lists the requested services that will not start soon. The others are starting or ready.
type WakeResponse struct {
	Refused []WakeRefusal `json:",omitempty"`
}

// WakeRefusal is the reason why a service does not start.
type WakeRefusal struct {
	Service state.ServiceKey
	Reason  string // shown to the clients of the ingress
}

// NodeWake requests that the leader wake sleeping services.
func (c *Client) NodeWake(ctx context.Context, req *WakeRequest) (*WakeResponse, error) {
	return writeInto[WakeResponse](ctx, c, "node-protocol.wake", "", WriteOptions{}, nil, req)
}

package api

import (
	"context"
	"net/url"
	"time"

	"github.com/drover-io/drover/state"
)

// ScaleRequest changes the count of a task group. If the group has a scaling block, the change creates no job version
// and overrides the autoscaler for state.ScalingOverrideTime.
type ScaleRequest struct {
	Count          *int              // allocations, 0 or more
	Target         map[string]string `json:",omitempty"` // {"Group": name}; optional when the job has one group
	JobModifyIndex uint64            `json:",omitempty"` // must match the stored job's; 0 disables the check
	Message        string            `json:",omitempty"` // stored with the scaling event
	Auto           bool              `json:",omitempty"` // instead of Count: end the override
}

// JobScaleStatus describes the counts of a job. It extends the response of Nomad's API.
type JobScaleStatus struct {
	JobID          string
	Namespace      string
	JobCreateIndex uint64
	JobModifyIndex uint64
	JobStopped     bool
	TaskGroups     map[string]GroupScaleStatus
}

// GroupScaleStatus describes the count of a task group.
type GroupScaleStatus struct {
	Desired   int
	Placed    int // allocations that are pending or running
	Running   int
	Healthy   int
	Unhealthy int
	Events    []ScalingEvent // newest first

	Declared int              // the count in the job file
	Scaling  *state.Scaling   `json:",omitempty"`
	Override *ScalingOverride `json:",omitempty"`
	// Load is set for a group that is scaled automatically, unless the response comes from a follower.
	Load *state.ScalingLoad `json:",omitempty"`

	Tasks []TaskScaleStatus `json:",omitempty"` // one for each scaling block of a task
}

// TaskScaleStatus describes one resource of a task that is scaled vertically.
type TaskScaleStatus struct {
	Task string
	state.TaskScaling
	Declared int // the amount in the job file
	Current  int
	Unit     string // MiB, MHz or millicores
}

// ScalingOverride is a count that a user has set, and that the autoscaler respects.
type ScalingOverride struct {
	Count   int
	Ceiling bool  // Count is an upper instead of a lower bound
	Until   int64 // nanoseconds since the Unix epoch
}

// ScalingEvent is one change of a group's count, or of the size of one of its tasks.
type ScalingEvent struct {
	Count         int
	PreviousCount int
	Error         bool // always false: failed attempts are not recorded
	Message       string
	Time          int64 // nanoseconds since the Unix epoch
	CreateIndex   uint64
	By            string            // a state.ScaledBy constant
	Actor         string            `json:",omitempty"` // the user
	Resize        *state.TaskResize `json:",omitempty"` // set by vertical scaling, which leaves the count unchanged
}

// ScaleJob changes the count of a task group; group may be "" when the job has one.
func (c *Client) ScaleJob(
	ctx context.Context, id, group string, count int, w WriteOptions,
) (*JobRegisterResponse, error) {
	req := ScaleRequest{Count: &count}
	if group != "" {
		req.Target = map[string]string{"Group": group}
	}
	return writeInto[JobRegisterResponse](ctx, c, "job.scale", id, w, nil, req)
}

// Scale is like ScaleJob, but takes a whole request.
func (c *Client) Scale(ctx context.Context, id string, req ScaleRequest, w WriteOptions) (*JobRegisterResponse, error) {
	return writeInto[JobRegisterResponse](ctx, c, "job.scale", id, w, nil, req)
}

// JobScaleStatus returns the counts, scaling policies, load and scaling events of a job.
func (c *Client) JobScaleStatus(ctx context.Context, id string, q QueryOptions) (*JobScaleStatus, QueryMeta, error) {
	status, meta, err := readInto[JobScaleStatus](ctx, c, "job.scale-status", id, q, nil)
	if err != nil {
		return nil, meta, err
	}
	return &status, meta, nil
}

// TaskAdvice is the recommendation for the resources of one task.
type TaskAdvice struct {
	Namespace    string
	JobID        string
	TaskGroup    string
	Task         string
	Allocations  int           // the number that should be running
	History      time.Duration // the time for which the task's usage is known
	CPU          ResourceAdvice
	Memory       ResourceAdvice
	MissingNodes []string `json:",omitempty"` // names of the nodes whose history could not be read
	Notes        []string `json:",omitempty"` // why there is no advice, or what limits it
}

// ResourceAdvice compares the reservation of one resource with its usage.
type ResourceAdvice struct {
	Unit     string // MiB, MHz or millicores
	Reserved int
	Measured bool // Used is known
	Used     int  // the highest memory usage, or the 95th percentile of the CPU usage
	Advised  int  // 0 if there is no advice
	Frees    int  // over all allocations; negative if the task needs more
}

// Advice recommends resources for the tasks of a job, or of all running jobs if id is "".
func (c *Client) Advice(ctx context.Context, id string, q QueryOptions) ([]TaskAdvice, error) {
	extra := url.Values{}
	if id != "" {
		extra.Set("job", id)
	}
	out, _, err := readInto[[]TaskAdvice](ctx, c, "advice", "", q, extra)
	return out, err
}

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

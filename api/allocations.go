package api

import (
	"cmp"
	"context"
	"io"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// SignalRequest sends a signal to a task.
type SignalRequest struct {
	Signal string // "SIGHUP", "HUP" or "1"
	Task   string `json:",omitempty"` // empty for all running tasks
}

// RestartRequest restarts one task of an allocation, or all of them when TaskName is "".
type RestartRequest struct {
	TaskName string `json:",omitempty"`
	// Queue, if positive, makes the restart wait for the group's disruption budget for at most this long. The response
	// is then sent as soon as the restart is queued; the task's RestartPending and Restarting show its progress.
	Queue time.Duration `json:",omitempty"`
}

// MaxRestartQueue is the maximum value of RestartRequest.Queue.
const MaxRestartQueue = 24 * time.Hour

// LogsRequest selects the task log to read.
type LogsRequest struct {
	AllocID string
	Task    string // may be empty if the allocation has one task
	Type    string // LogStdout or LogStderr
	Follow  bool
	Origin  string // LogFromStart or LogFromEnd: where Offset counts from
	Offset  int64  // bytes
	Tail    int    // number of lines from the end; 0 for all lines from Offset

	Since    time.Time     // time of the oldest output; zero for no limit
	Ago      time.Duration // like Since, but relative to the node's clock; 0 for no limit
	Previous bool          // read the log of the run before the last restart
}

// Values of LogsRequest.Type and LogsRequest.Origin.
const (
	LogStdout    = "stdout"
	LogStderr    = "stderr"
	LogFromStart = "start"
	LogFromEnd   = "end"
)

// AllocListItem is an entry in a list of allocations.
type AllocListItem struct {
	ID                 string
	Name               string
	Namespace          string
	JobID              string
	JobType            string
	JobVersion         uint64
	TaskGroup          string
	Index              int
	NodeID             string
	NodeName           string
	Resources          state.AllocResources
	Ports              []state.AllocPort `json:",omitempty"`
	DesiredStatus      string
	DesiredDescription string                     `json:",omitempty"`
	ClientStatus       string                     // lost and unknown are derived from the node
	ClientDescription  string                     `json:",omitempty"`
	TaskStates         map[string]state.TaskState `json:",omitempty"` // without Crash, which would make lists large
	PreviousAllocation string                     `json:",omitempty"`
	NextAllocation     string                     `json:",omitempty"`
	CreateTime         int64                      // nanoseconds since the Unix epoch
	ModifyTime         int64                      // time of the node's last report, or CreateTime
	CreateIndex        uint64
	ModifyIndex        uint64

	TaskResources map[string]state.AllocResources `json:",omitempty"` // resources by task; set with ?resources

	Health state.Health `json:",omitempty"` // starting, healthy or unhealthy; empty if not measured
	Canary bool         `json:",omitempty"`

	Address string `json:",omitempty"` // IP address; empty with host networking

	PreemptedAllocations  []string `json:",omitempty"` // allocations that this one preempted
	PreemptedByAllocation string   `json:",omitempty"` // the allocation that preempted this one

	Ready          bool     // its tasks are running and its checks pass
	NotReady       string   `json:",omitempty"` // the reason why it is not ready
	Healthy        bool     // it has been ready for min_healthy_time
	StaleVariables []string `json:",omitempty"` // paths of variables whose new value it has not applied yet

	Resizing    bool   `json:",omitempty"` // its node has yet to apply new amounts of CPU or memory
	ResizeError string `json:",omitempty"` // why the node cannot apply them

	// OnProbation is set if it is healthy, but has crashed too recently to count for an unfinished deployment.
	OnProbation bool `json:",omitempty"`
}

// AllocView is an allocation with its version of the job.
type AllocView struct {
	*state.Alloc
	ClientStatus string                     // lost and unknown are derived from the node
	TaskStates   map[string]state.TaskState `json:",omitempty"` // the stored task states, unpacked
	ModifyTime   int64
	Job          *state.Job `json:",omitempty"`

	TaskResources map[string]state.AllocResources `json:",omitempty"` // resources by task

	Address string `json:",omitempty"` // IP address; empty with host networking

	Ready          bool     // its tasks are running and its checks pass
	NotReady       string   `json:",omitempty"` // the reason why it is not ready
	Healthy        bool     // it has been ready for min_healthy_time
	StaleVariables []string `json:",omitempty"` // paths of variables whose new value it has not applied yet
}

// restartTimeout limits a restart, which waits for each task's kill_timeout and may have to pull an image.
const restartTimeout = 10 * time.Minute

func allocRoutes() []Route {
	return []Route{
		{
			Name: "alloc.list", Method: get, Path: "/v1/allocations",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Query: []string{"resources"}, Response: reflect.TypeFor[[]AllocListItem](), Doc: "list allocations",
		},
		{
			Name: "alloc.read", Method: get, Path: "/v1/allocation/{id}",
			Capability: CapReadJob, Scope: ScopeObject, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[AllocView](), Doc: "read an allocation with its version of the job",
		},
		{
			Name: "alloc.why", Method: get, Path: "/v1/allocation/{id}/why",
			Capability: CapReadJob, Scope: ScopeObject, Where: AtLeader, Stale: true, Concurrency: 16,
			Response: reflect.TypeFor[state.AllocExplanation](),
			Doc:      "explain the placement of an allocation: the scores of its node and the runners-up",
		},
		{
			Name: "alloc.stop", Method: put, Path: "/v1/allocation/{id}/stop",
			Capability: CapAllocLifecycle, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Query:    []string{"no_shutdown_delay", "prepare_first"},
			Response: reflect.TypeFor[WriteResponse](), Doc: "stop an allocation; a new one replaces it",
		},
		{
			Name: "alloc.restart", Method: put, Path: "/v1/client/allocation/{id}/restart",
			Capability: CapAllocLifecycle, Scope: ScopeObject, Where: AtOwner, Write: true, Timeout: restartTimeout,
			Query:   []string{"no_shutdown_delay"},
			Request: reflect.TypeFor[RestartRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "restart the tasks of an allocation in place",
		},
		{
			Name: "alloc.signal", Method: put, Path: "/v1/client/allocation/{id}/signal",
			Capability: CapAllocLifecycle, Scope: ScopeObject, Where: AtOwner, Write: true,
			Request: reflect.TypeFor[SignalRequest](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "send a signal to the tasks of an allocation",
		},
		{
			Name: "alloc.logs", Method: get, Path: "/v1/client/fs/logs/{id}",
			Capability: CapReadLogs, Scope: ScopeObject, Where: AtOwner, Stream: true,
			Query: []string{"task", "type", "follow", "offset", "tail", "origin", "plain", "since", "previous"},
			Media: []string{"text/plain", "application/json"},
			Doc:   "read a task's log as plain text; ?follow streams it until the task exits",
		},
	}
}

// Allocations returns one page of allocations.
func (c *Client) Allocations(ctx context.Context, q QueryOptions) ([]AllocListItem, QueryMeta, error) {
	return readInto[[]AllocListItem](ctx, c, "alloc.list", "", q, nil)
}

// Allocation reads an allocation.
func (c *Client) Allocation(ctx context.Context, id string, q QueryOptions) (*AllocView, QueryMeta, error) {
	v, meta, err := readInto[*AllocView](ctx, c, "alloc.read", id, q, nil)
	if err == nil && (v == nil || !v.Whole()) {
		return nil, meta, NewError(CodeInternal, "check that the agent and this client are the same version",
			"the agent's response does not contain allocation %s", id)
	}
	return v, meta, err
}

// StopAllocation stops an allocation; a new one replaces it.
func (c *Client) StopAllocation(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "alloc.stop", id, w, w.stopQuery(), nil)
}

// RescheduleAllocation is like StopAllocation, but a working allocation keeps running until a node has the images and
// secrets of its replacement.
func (c *Client) RescheduleAllocation(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	query := w.stopQuery()
	query.Set("prepare_first", "true")
	return writeInto[WriteResponse](ctx, c, "alloc.stop", id, w, query, nil)
}

// RestartAllocation restarts one task of an allocation in place, or all of them when task is "".
func (c *Client) RestartAllocation(ctx context.Context, id, task string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "alloc.restart", id, w, nil, RestartRequest{TaskName: task})
}

// Logs streams a task's log. With Follow, the stream stays open until the task exits or ctx is done. The caller must
// close the reader.
func (c *Client) Logs(ctx context.Context, req LogsRequest) (io.ReadCloser, error) {
	return c.open(ctx, apiCall{route: "alloc.logs", id: req.AllocID, query: req.query()})
}

// FindAllocation returns the allocation whose ID equals prefix, or the only one whose ID starts with it. It searches
// all namespaces unless q specifies one.
func (c *Client) FindAllocation(ctx context.Context, prefix string, q QueryOptions) (AllocListItem, error) {
	q.Prefix, q.PerPage = prefix, 50
	q.Namespace = cmp.Or(q.Namespace, AllNamespaces)
	items, meta, err := c.Allocations(ctx, q)
	if err != nil {
		return AllocListItem{}, err
	}
	return uniqueMatch("alloc", prefix, meta.NextToken != "", items, func(a AllocListItem) string { return a.ID })
}

// SignalAllocation sends a signal to one task of an allocation, or to all running ones when task is "".
func (c *Client) SignalAllocation(
	ctx context.Context, id, task, signal string, w WriteOptions,
) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "alloc.signal", id, w, nil, SignalRequest{Signal: signal, Task: task})
}

// ExplainAllocation explains why an allocation is on its node.
func (c *Client) ExplainAllocation(
	ctx context.Context, id string, q QueryOptions,
) (*state.AllocExplanation, QueryMeta, error) {
	return readInto[*state.AllocExplanation](ctx, c, "alloc.why", id, q, nil)
}

// QueueRestart requests a restart of one task of an allocation, or of all when task is "", within its group's
// disruption budget. It returns once the restart is queued. The request is dropped if it is not granted within limit.
func (c *Client) QueueRestart(ctx context.Context, id, task string, limit time.Duration,
	w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "alloc.restart", id, w, nil, RestartRequest{TaskName: task, Queue: limit})
}

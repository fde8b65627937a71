package api

import (
	"context"
	"net/url"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// JobRestartRequest restarts the allocations of a job. The zero value restarts all of them, one at a time.
type JobRestartRequest struct {
	Groups     []string `json:",omitempty"` // all if empty
	Tasks      []string `json:",omitempty"` // all if empty
	Reschedule bool     `json:",omitempty"` // replace all allocations, even those that would restart in place

	BatchSize    int           `json:",omitempty"`
	BatchPercent int           `json:",omitempty"` // instead of BatchSize
	BatchWait    time.Duration `json:",omitempty"`
	Timeout      time.Duration `json:",omitempty"` // of each batch; 5 minutes by default

	PauseBetween    bool `json:",omitempty"` // pause after each batch, until a user resumes the restart
	ContinueOnError bool `json:",omitempty"`
	NoShutdownDelay bool `json:",omitempty"`
}

// RebalanceRequest moves the allocations that would be better placed on another node.
type RebalanceRequest struct {
	JobID string `json:",omitempty"` // all jobs if empty
	// AllocIDs are the allocations of the moves that a user has confirmed. No group gets more moves than it has here.
	// If it is empty, all moves that the caller may make are confirmed.
	AllocIDs []string      `json:",omitempty"`
	Parallel int           `json:",omitempty"` // groups that move an allocation at the same time; 4 by default
	Timeout  time.Duration `json:",omitempty"` // of each move; 10 minutes by default
}

// RestartResponse describes a restart or a rebalancing, which the leader carries out after the response.
type RestartResponse struct {
	Restart *state.Restart
	// Deployment is set if the job's tasks ask for the newest builds. If it is Changed, it comes first.
	Deployment *JobRegisterResponse `json:",omitempty"`
}

func restartRoutes() []Route {
	return []Route{
		{
			Name: "job.restart", Method: put, Path: "/v1/job/{id}/restart",
			Capability: CapAllocLifecycle, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[JobRestartRequest](), Response: reflect.TypeFor[RestartResponse](),
			Doc: "restart the allocations of a job in batches",
		},
		{
			Name: "rebalance.start", Method: put, Path: "/v1/rebalance",
			Capability: CapAllocLifecycle, Scope: ScopeFilter, Where: AtLeader, Write: true, Retry: true,
			AnyNamespace: true, Concurrency: 2,
			Request: reflect.TypeFor[RebalanceRequest](), Response: reflect.TypeFor[RestartResponse](),
			Doc: "move the allocations that would be better placed on another node",
		},
		{
			Name: "restart.list", Method: get, Path: "/v1/restarts",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true, AnyNamespace: true,
			Query: []string{"job"}, Response: reflect.TypeFor[[]state.Restart](),
			Doc: "list the recent restarts and rebalancings, newest first",
		},
		{
			Name: "restart.read", Method: get, Path: "/v1/restart/{id}",
			Capability: CapReadJob, Scope: ScopeObject, Where: AtLeader, Stale: true,
			Response: reflect.TypeFor[state.Restart](), Doc: "read the progress of a restart or a rebalancing",
		},
		{
			Name: "restart.cancel", Method: put, Path: "/v1/restart/{id}/cancel",
			Capability: CapAllocLifecycle, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "cancel a restart or a rebalancing; the batch in progress finishes",
		},
		{
			Name: "restart.resume", Method: put, Path: "/v1/restart/{id}/resume",
			Capability: CapAllocLifecycle, Scope: ScopeObject, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "continue a paused or failed restart with its next batch",
		},
	}
}

// RestartJob has the leader restart the allocations of a job.
func (c *Client) RestartJob(
	ctx context.Context, id string, req *JobRestartRequest, w WriteOptions,
) (*RestartResponse, error) {
	return writeInto[RestartResponse](ctx, c, "job.restart", id, w, nil, req)
}

// Rebalance has the leader move allocations.
func (c *Client) Rebalance(ctx context.Context, req *RebalanceRequest, w WriteOptions) (*RestartResponse, error) {
	return writeInto[RestartResponse](ctx, c, "rebalance.start", "", w, nil, req)
}

// Restarts lists the recent restarts and rebalancings, newest first: all, or those that were requested for one job.
func (c *Client) Restarts(ctx context.Context, jobID string, q QueryOptions) ([]state.Restart, QueryMeta, error) {
	query := url.Values{}
	if jobID != "" {
		query.Set("job", jobID)
	}
	return readInto[[]state.Restart](ctx, c, "restart.list", "", q, query)
}

// Restart reads the progress of a restart or a rebalancing.
func (c *Client) Restart(ctx context.Context, id string, q QueryOptions) (*state.Restart, QueryMeta, error) {
	return readInto[*state.Restart](ctx, c, "restart.read", id, q, nil)
}

// CancelRestart lets the batch in progress of a restart or a rebalancing finish, and starts no other.
func (c *Client) CancelRestart(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "restart.cancel", id, w, nil, nil)
}

// ResumeRestart continues a paused or failed restart with its next batch.
func (c *Client) ResumeRestart(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "restart.resume", id, w, nil, nil)
}

// NodeQueueRestart is QueueRestart for the leader, which has already authorized the user's request. The client must be
// a server's, and be connected to the allocation's node.
func (c *Client) NodeQueueRestart(ctx context.Context, id string, req RestartRequest, w WriteOptions) error {
	_, err := callInto[WriteResponse](ctx, c, apiCall{
		route: "alloc.restart", id: id, namespace: w.Namespace, query: w.stopQuery(), body: req,
		requestID: NewRequestID(), authorized: true,
	})
	return err
}

package api

import (
	"context"
	"net/url"
	"reflect"

	"github.com/drover-io/drover/state"
)

// DeploymentView is the status of the rollout of one job version. Its ID is derived from the version.
type DeploymentView struct {
	ID                string
	Namespace         string
	JobID             string
	JobVersion        uint64
	JobCreateIndex    uint64
	JobModifyIndex    uint64
	TaskGroups        map[string]DeploymentGroup
	Status            string // running, paused, successful, failed or cancelled
	StatusDescription string
	CreateTime        int64 // cluster time, nanoseconds since the Unix epoch
	CreateIndex       uint64
	ModifyIndex       uint64
	Recovered         bool `json:",omitempty"` // it failed, but all its allocations became healthy later

	Verdict state.DeploymentVerdict `json:",omitzero"`
}

// DeploymentGroup is the deployment status of one task group.
type DeploymentGroup struct {
	AutoRevert        bool
	AutoPromote       bool
	ProgressDeadline  int64    // nanoseconds
	RequireProgressBy int64    `json:",omitempty"` // cluster time of the progress deadline; 0 if none is running
	Promoted          bool     // whether its canaries were promoted
	Ready             bool     // whether all canaries are healthy and awaiting promotion
	PlacedCanaries    []string // allocation IDs of the canaries
	DesiredCanaries   int
	DesiredTotal      int // number of allocations once the deployment is complete
	PlacedAllocs      int // allocations of this version
	HealthyAllocs     int
	UnhealthyAllocs   int
}

// PromoteRequest promotes the canaries of all or some task groups of a deployment.
type PromoteRequest struct {
	DeploymentID string   `json:",omitempty"` // if set, must match the path
	All          bool     `json:",omitempty"`
	Groups       []string `json:",omitempty"`
}

// PauseRequest pauses a deployment, or resumes it.
type PauseRequest struct {
	DeploymentID string `json:",omitempty"` // if set, must match the path
	Pause        bool
}

// AllocHealthRequest sets the health of a deployment's allocations when health_check is "manual".
type AllocHealthRequest struct {
	DeploymentID           string   `json:",omitempty"` // if set, must match the path
	HealthyAllocationIDs   []string `json:",omitempty"`
	UnhealthyAllocationIDs []string `json:",omitempty"`
}

func deploymentRoutes() []Route {
	writeRoute := func(name, path string, request reflect.Type, doc string) Route {
		return Route{
			Name: name, Method: put, Path: path, Capability: CapSubmitJob, Scope: ScopeObject,
			Where: AtLeader, Write: true, Retry: true,
			Request: request, Response: reflect.TypeFor[WriteResponse](), Doc: doc,
		}
	}
	fail := writeRoute("deployment.fail", "/v1/deployment/fail/{id}", nil, "mark a deployment as failed")
	fail.Query = []string{"reason"}
	promote := writeRoute("deployment.promote", "/v1/deployment/promote/{id}", reflect.TypeFor[PromoteRequest](),
		"promote the canaries of a deployment")
	promote.Query = []string{"fail_fast"}

	return []Route{
		{
			Name: "deployment.list", Method: get, Path: "/v1/deployments",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]DeploymentView](), Doc: "list deployments",
		},
		{
			Name: "deployment.read", Method: get, Path: "/v1/deployment/{id}",
			Capability: CapReadJob, Scope: ScopeObject, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[DeploymentView](), Doc: "read a deployment",
		},
		{
			Name: "deployment.allocations", Method: get, Path: "/v1/deployment/allocations/{id}",
			Capability: CapReadJob, Scope: ScopeObject, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]AllocListItem](), Doc: "list the allocations that a deployment has placed",
		},
		{
			Name: "job.deployments", Method: get, Path: "/v1/job/{id}/deployments",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[[]DeploymentView](), Doc: "list the deployments of a job, newest first",
		},
		{
			Name: "job.deployment", Method: get, Path: "/v1/job/{id}/deployment",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[DeploymentView](), Doc: "read the latest deployment of a job",
		},
		{
			Name: "job.verdict", Method: get, Path: "/v1/job/{id}/verdict",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Query: []string{"goal", "fail_fast"}, Response: reflect.TypeFor[state.Verdict](),
			Doc: "read whether the current version of a job has succeeded, has failed or is in progress",
		},
		promote,
		writeRoute("deployment.pause", "/v1/deployment/pause/{id}", reflect.TypeFor[PauseRequest](),
			"pause or resume a deployment"),
		fail,
		writeRoute("deployment.health", "/v1/deployment/allocation-health/{id}", reflect.TypeFor[AllocHealthRequest](),
			"set the health of allocations when health_check is manual"),
	}
}

// Deployments returns one page of deployments.
func (c *Client) Deployments(ctx context.Context, q QueryOptions) ([]DeploymentView, QueryMeta, error) {
	return readInto[[]DeploymentView](ctx, c, "deployment.list", "", q, nil)
}

// Deployment reads a deployment by its ID.
func (c *Client) Deployment(ctx context.Context, id string, q QueryOptions) (*DeploymentView, QueryMeta, error) {
	return readInto[*DeploymentView](ctx, c, "deployment.read", id, q, nil)
}

// DeploymentAllocations returns one page of the allocations that a deployment has placed.
func (c *Client) DeploymentAllocations(
	ctx context.Context, id string, q QueryOptions,
) ([]AllocListItem, QueryMeta, error) {
	return readInto[[]AllocListItem](ctx, c, "deployment.allocations", id, q, nil)
}

// JobDeployments lists the deployments of a job, newest first.
func (c *Client) JobDeployments(ctx context.Context, job string, q QueryOptions) ([]DeploymentView, QueryMeta, error) {
	return readInto[[]DeploymentView](ctx, c, "job.deployments", job, q, nil)
}

// JobDeployment reads the newest deployment of a job.
func (c *Client) JobDeployment(ctx context.Context, job string, q QueryOptions) (*DeploymentView, QueryMeta, error) {
	return readInto[*DeploymentView](ctx, c, "job.deployment", job, q, nil)
}

// JobVerdict reads whether the current version of a job has reached a goal, such as "deployed". With failFast, it
// judges all groups as with update.fail_fast.
func (c *Client) JobVerdict(
	ctx context.Context, job, goal string, failFast bool, q QueryOptions,
) (*state.Verdict, QueryMeta, error) {
	query := url.Values{"goal": {goal}}
	if failFast {
		query.Set("fail_fast", "true")
	}
	return readInto[*state.Verdict](ctx, c, "job.verdict", job, q, query)
}

// FindDeployment returns the only deployment whose ID starts with prefix.
func (c *Client) FindDeployment(ctx context.Context, prefix string, q QueryOptions) (DeploymentView, error) {
	q.Prefix, q.PerPage = prefix, 50
	items, meta, err := c.Deployments(ctx, q)
	if err != nil {
		return DeploymentView{}, err
	}
	return uniqueMatch("deployment", prefix, meta.NextToken != "", items, func(d DeploymentView) string { return d.ID })
}

// PromoteDeployment promotes the canaries of the given groups, or of all groups if none is given.
func (c *Client) PromoteDeployment(
	ctx context.Context, id string, groups []string, w WriteOptions,
) (*WriteResponse, error) {
	req := PromoteRequest{All: len(groups) == 0, Groups: groups}
	return writeInto[WriteResponse](ctx, c, "deployment.promote", id, w, nil, req)
}

// PauseDeployment pauses a deployment, or resumes it.
func (c *Client) PauseDeployment(ctx context.Context, id string, pause bool, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "deployment.pause", id, w, nil, PauseRequest{Pause: pause})
}

// FailDeployment marks a deployment as failed.
func (c *Client) FailDeployment(ctx context.Context, id string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "deployment.fail", id, w, nil, nil)
}

// FailDeploymentWithReason is like FailDeployment. The reason becomes the deployment's StatusDescription.
func (c *Client) FailDeploymentWithReason(
	ctx context.Context, id, reason string, w WriteOptions,
) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "deployment.fail", id, w, url.Values{"reason": {reason}}, nil)
}

// SetAllocHealth sets the health of a deployment's allocations when health_check is "manual".
func (c *Client) SetAllocHealth(
	ctx context.Context, id string, req *AllocHealthRequest, w WriteOptions,
) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "deployment.health", id, w, nil, req)
}

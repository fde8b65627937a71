package api

import (
	"context"
	"net/url"
	"reflect"

	"github.com/drover-io/drover/state"
)

// JobUpdateRequest gives a stored job the digests that PlanJobUpdate has found.
type JobUpdateRequest struct {
	JobID          string
	JobModifyIndex uint64 // of the plan; the update fails if the job has changed since
	Pins           []ImagePin
}

func imageUpdateRoutes() []Route {
	return []Route{
		{
			Name: "image.outdated", Method: get, Path: "/v1/images/outdated",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, AnyNamespace: true, Concurrency: 2,
			Response: reflect.TypeFor[[]state.NewerImage](),
			Doc:      "query registries, and list the images of jobs whose tags have moved or could not be checked",
		},
		{
			Name: "job.update.plan", Method: get, Path: "/v1/jobs/update",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Concurrency: 16,
			Query: []string{"job"}, Response: reflect.TypeFor[JobPlanResponse](),
			Doc: "query registries, and plan the update of the job ?job=ID to the newest builds of its tags",
		},
		{
			Name: "job.update", Method: put, Path: "/v1/jobs/update",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Query:   []string{"fail_fast"},
			Request: reflect.TypeFor[JobUpdateRequest](), Response: reflect.TypeFor[JobRegisterResponse](),
			Doc: "deploy a stored job with the digests of such a plan",
		},
	}
}

// OutdatedImages queries the registries for the pinned tags of jobs. It returns the images whose tags have moved, and
// those that could not be checked.
func (c *Client) OutdatedImages(ctx context.Context, q QueryOptions) ([]state.NewerImage, error) {
	out, _, err := readInto[[]state.NewerImage](ctx, c, "image.outdated", "", q, nil)
	return out, err
}

// PlanJobUpdate plans the update of a job to the newest builds of its tags. If no tag has moved, Pins is empty.
func (c *Client) PlanJobUpdate(ctx context.Context, id string, q QueryOptions) (*JobPlanResponse, error) {
	out, _, err := readInto[*JobPlanResponse](ctx, c, "job.update.plan", "", q, url.Values{"job": {id}})
	return out, err
}

// UpdateJob registers a version of a job that differs only in digests. It also adds a version to the job's stack.
func (c *Client) UpdateJob(ctx context.Context, req *JobUpdateRequest, w WriteOptions) (*JobRegisterResponse, error) {
	return writeInto[JobRegisterResponse](ctx, c, "job.update", "", w, nil, req)
}

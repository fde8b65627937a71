package api

import (
	"context"
	"reflect"
)

// JobPullRequest selects the tasks whose tags are resolved again. An empty list selects all.
type JobPullRequest struct {
	Groups []string `json:",omitempty"`
	Tasks  []string `json:",omitempty"`
}

func jobPullRoute() Route {
	return Route{
		Name: "job.pull", Method: put, Path: "/v1/job/{id}/pull",
		Capability: CapAllocLifecycle, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
		Request: reflect.TypeFor[JobPullRequest](), Response: reflect.TypeFor[JobRegisterResponse](),
		Doc: "deploy the newest builds for the tasks with force_pull, as the first step of a restart",
	}
}

// PullJob registers a version of a service or system job in which the tasks with force_pull have the newest builds of
// their tags. Pins lists the tasks that have changed. Without any, there is no new version.
func (c *Client) PullJob(
	ctx context.Context, id string, req *JobPullRequest, w WriteOptions,
) (*JobRegisterResponse, error) {
	return writeInto[JobRegisterResponse](ctx, c, "job.pull", id, w, nil, req)
}

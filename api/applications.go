package api

import (
	"context"
	"net/url"
	"reflect"

	"github.com/drover-io/drover/api/appview"
)

// applicationRoutes returns the routes of applications. They serve the web UI, and have no client methods.
func applicationRoutes() []Route {
	return []Route{
		{
			Name: "application.list", Method: get, Path: "/v1/applications",
			Capability: CapListJobs, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Query:    []string{"search"},
			Response: reflect.TypeFor[[]appview.ApplicationListItem](),
			Doc:      "list stacks, and jobs outside any stack, the most urgent first",
		},
		{
			Name: "application.read", Method: get, Path: "/v1/application/{id}",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[appview.ApplicationView](),
			Doc:      "read an application with its processes, scheduled commands and volumes",
		},
	}
}

// releaseRoutes returns the routes of the versions of applications.
func releaseRoutes() []Route {
	return []Route{
		{
			Name: "release.list", Method: get, Path: "/v1/releases/{id}",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Query: []string{"is_stack"}, Response: reflect.TypeFor[appview.ReleaseList](),
			Doc: "list the versions of a job or stack, with their outcomes and changes",
		},
		{
			Name: "release.plan", Method: get, Path: "/v1/revert-plan/{id}",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader,
			Query: []string{"is_stack", "to"}, Response: reflect.TypeFor[appview.RollbackPlan](),
			Doc: "describe what the revert of a job or stack would do",
		},
	}
}

// StackReleases returns the versions of a stack with their authors, results and changes.
func (c *Client) StackReleases(
	ctx context.Context, name string, q QueryOptions,
) (*appview.ReleaseList, QueryMeta, error) {
	return readInto[*appview.ReleaseList](ctx, c, "release.list", name, q, url.Values{"is_stack": {"true"}})
}

package api

import (
	"context"
	"reflect"
)

// Search contexts select the kinds of objects to search.
const (
	ContextAll       = "all"
	ContextAllocs    = "allocs"
	ContextCommands  = "commands" // fuzzy only: the commands of tasks
	ContextGroups    = "groups"   // fuzzy only
	ContextImages    = "images"   // by prefix: imported images, by digest and name; fuzzy: the images of tasks
	ContextJobs      = "jobs"
	ContextNodePools = "node_pools"
	ContextNodes     = "nodes"
	ContextPlugins   = "plugins" // prefix only, and not part of ContextAll
	ContextVolumes   = "volumes" // CSI volumes; prefix only, and not part of ContextAll
	ContextTasks     = "tasks"   // fuzzy only
)

// SearchRequest searches by prefix.
type SearchRequest struct {
	Prefix  string
	Context string // a Context constant; "" means all
}

// SearchResponse has the matching IDs by context.
type SearchResponse struct {
	Matches     map[string][]string
	Truncations map[string]bool // contexts whose matches were truncated
}

// FuzzySearchRequest searches names for a case-insensitive substring.
type FuzzySearchRequest struct {
	Text    string
	Context string // a Context constant; "" means all
}

// FuzzySearchResponse has the matches by context.
type FuzzySearchResponse struct {
	Matches     map[string][]FuzzyMatch
	Truncations map[string]bool // contexts whose matches were truncated
}

// FuzzyMatch is one match of a fuzzy search.
type FuzzyMatch struct {
	ID    string   // the matching name
	Scope []string // namespace, job, task group and task, where applicable, then an allocation or node ID
}

func searchRoutes() []Route {
	return []Route{
		{
			Name: "search.prefix", Method: put, Path: "/v1/search",
			Capability: CapListJobs, Scope: ScopeFilter,
			Where: AtLeader, Stale: true, Retry: true, AnyNamespace: true, Concurrency: 32,
			Request: reflect.TypeFor[SearchRequest](), Response: reflect.TypeFor[SearchResponse](),
			Doc: "find jobs, allocations, nodes, node pools and images by the prefix of their ID",
		},
		{
			Name: "search.fuzzy", Method: put, Path: "/v1/search/fuzzy",
			Capability: CapListJobs, Scope: ScopeFilter,
			Where: AtLeader, Stale: true, Retry: true, AnyNamespace: true, Concurrency: 32,
			Request: reflect.TypeFor[FuzzySearchRequest](), Response: reflect.TypeFor[FuzzySearchResponse](),
			Doc: "find jobs, task groups, tasks, images, commands, allocations and nodes by a part of their name",
		},
	}
}

// Search finds objects by ID prefix. It returns a limited number of matches per context.
func (c *Client) Search(ctx context.Context, req SearchRequest, namespace string) (*SearchResponse, error) {
	return callInto[SearchResponse](ctx, c, apiCall{route: "search.prefix", namespace: namespace, body: req})
}

// SearchFuzzy finds objects by a substring of their name. It returns a limited number of matches per context, best
// first.
func (c *Client) SearchFuzzy(
	ctx context.Context, req FuzzySearchRequest, namespace string,
) (*FuzzySearchResponse, error) {
	return callInto[FuzzySearchResponse](ctx, c, apiCall{route: "search.fuzzy", namespace: namespace, body: req})
}

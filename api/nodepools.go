package api

import (
	"cmp"
	"context"
	"reflect"

	"github.com/drover-io/drover/state"
)

// NodePoolView is a node pool with its numbers of nodes and jobs.
type NodePoolView struct {
	Name                   string
	Description            string
	Meta                   map[string]string
	SchedulerConfiguration *state.NodePoolSchedulerConfig
	BuiltIn                bool // part of every cluster, cannot be changed
	Nodes                  int  // number of nodes, regardless of status
	Jobs                   int  // number of jobs that have not finished
	CreateIndex            uint64
	ModifyIndex            uint64
}

func nodePoolRoutes() []Route {
	return []Route{
		{
			Name: "node-pool.list", Method: get, Path: "/v1/node/pools",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]NodePoolView](), Doc: "list node pools with their numbers of nodes and jobs",
		},
		{
			Name: "node-pool.put", Method: put, Path: "/v1/node/pools",
			Capability: CapNodeWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[state.NodePool](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "create or replace a node pool",
		},
		{
			Name: "node-pool.read", Method: get, Path: "/v1/node/pool/{id}",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[NodePoolView](), Doc: "read a node pool",
		},
		{
			Name: "node-pool.delete", Method: del, Path: "/v1/node/pool/{id}",
			Capability: CapNodeWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](),
			Doc:      "delete a node pool that has no nodes and no jobs",
		},
		{
			Name: "node-pool.nodes", Method: get, Path: "/v1/node/pool/{id}/nodes",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]NodeListItem](), Doc: "list the nodes of a node pool",
		},
		{
			Name: "node-pool.jobs", Method: get, Path: "/v1/node/pool/{id}/jobs",
			Capability: CapListJobs, Scope: ScopeFilter, Where: AtLeader, Stale: true, Blocking: true, List: true,
			Response: reflect.TypeFor[[]JobListItem](), Doc: "list the jobs of a node pool",
		},
	}
}

// NodePools returns one page of node pools.
func (c *Client) NodePools(ctx context.Context, q QueryOptions) ([]NodePoolView, QueryMeta, error) {
	return readInto[[]NodePoolView](ctx, c, "node-pool.list", "", q, nil)
}

// NodePool reads a node pool.
func (c *Client) NodePool(ctx context.Context, name string, q QueryOptions) (*NodePoolView, QueryMeta, error) {
	return readInto[*NodePoolView](ctx, c, "node-pool.read", name, q, nil)
}

// PutNodePool creates or replaces a node pool.
func (c *Client) PutNodePool(ctx context.Context, p *state.NodePool, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node-pool.put", "", w, nil, p)
}

// DeleteNodePool deletes an unused node pool.
func (c *Client) DeleteNodePool(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "node-pool.delete", name, w, nil, nil)
}

// NodePoolNodes returns one page of the nodes in a node pool.
func (c *Client) NodePoolNodes(ctx context.Context, name string, q QueryOptions) ([]NodeListItem, QueryMeta, error) {
	return readInto[[]NodeListItem](ctx, c, "node-pool.nodes", name, q, nil)
}

// NodePoolJobs returns one page of the jobs in a node pool. It covers all namespaces unless q specifies one.
func (c *Client) NodePoolJobs(ctx context.Context, name string, q QueryOptions) ([]JobListItem, QueryMeta, error) {
	q.Namespace = cmp.Or(q.Namespace, AllNamespaces)
	return readInto[[]JobListItem](ctx, c, "node-pool.jobs", name, q, nil)
}

package api

import (
	"context"
	"net/url"
	"reflect"

	"github.com/drover-io/drover/state"
)

func overviewRoutes() []Route {
	return []Route{
		{
			Name: "overview", Method: get, Path: "/v1/overview",
			Capability: CapReadJob, Scope: ScopeFilter,
			Where: AtLeader, Stale: true, Response: reflect.TypeFor[state.Overview](),
			Doc: "report cluster health: counts, and each problem with its start time, cause and fix; with ?stale " +
				"the result can be a few seconds old",
		},
		{
			Name: "job.problems", Method: get, Path: "/v1/job/{id}/problems",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true,
			Response: reflect.TypeFor[JobProblems](),
			Doc: "list the problems and warnings of the cluster that affect a job; with ?stale the result can be a " +
				"few seconds old",
		},
	}
}

// JobProblems is the part of the cluster's health that affects one job or its runs.
type JobProblems struct {
	Problems []state.Problem // each cause is followed by its consequences
	More     int             `json:",omitempty"` // number of problems omitted
	Warnings []state.Problem `json:",omitempty"`
	// Uncertified lists the hosts that lack the certificate that the job requests, even if no order has failed.
	Uncertified []string `json:",omitempty"`
	// Certified lists the hosts that have a valid certificate. A host in neither list could not be checked.
	Certified []string `json:",omitempty"`
	// ForeignPorts lists the ports of the job's routes and allocations at which another program gets the traffic.
	ForeignPorts []ForeignPort `json:",omitempty"`
}

// JobProblems returns the problems that affect a job.
func (c *Client) JobProblems(ctx context.Context, id string, q QueryOptions) (*JobProblems, QueryMeta, error) {
	return readInto[*JobProblems](ctx, c, "job.problems", id, q, nil)
}

// Overview returns a summary of the cluster's health.
func (c *Client) Overview(ctx context.Context) (*state.Overview, error) {
	out, _, err := readInto[*state.Overview](ctx, c, "overview", "", QueryOptions{}, nil)
	return out, err
}

// StaleOverview is like Overview, but any server may respond, so it also works without a leader.
func (c *Client) StaleOverview(ctx context.Context) (*state.Overview, error) {
	out, _, err := readInto[*state.Overview](ctx, c, "overview", "", QueryOptions{Stale: true}, nil)
	return out, err
}

func roomRoutes() []Route {
	return []Route{
		{
			Name: "room", Method: put, Path: "/v1/room",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Retry: true, Concurrency: 16,
			Request: reflect.TypeFor[state.RoomAsk](), Response: reflect.TypeFor[state.Room](),
			Doc: "report how many allocations of a given size fit, on which nodes, and which resources limit them",
		},
		{
			Name: "rebalance", Method: get, Path: "/v1/rebalance",
			Capability: CapReadJob, Scope: ScopeFilter, Where: AtLeader, Concurrency: 2, AnyNamespace: true,
			Query: []string{"job"}, Response: reflect.TypeFor[state.RebalancePlan](),
			Doc: "list the allocations that would be better placed on another node",
		},
	}
}

// Room reports free capacity: how many allocations of the requested size fit now, and on which nodes.
func (c *Client) Room(ctx context.Context, req *state.RoomAsk) (*state.Room, error) {
	return callInto[state.Room](ctx, c, apiCall{route: "room", body: req})
}

// PlanRebalance lists the allocations that would be better placed on another node. If jobID is not empty, it considers
// only that job. Rebalance moves them.
func (c *Client) PlanRebalance(ctx context.Context, jobID string, q QueryOptions) (*state.RebalancePlan, error) {
	query := url.Values{}
	if jobID != "" {
		query.Set("job", jobID)
	}
	out, _, err := readInto[*state.RebalancePlan](ctx, c, "rebalance", "", q, query)
	return out, err
}

func topologyRoutes() []Route {
	return []Route{
		{
			Name: "topology", Method: get, Path: "/v1/topology",
			Capability: CapNodeRead, Scope: ScopeFilter,
			Where: AtLeader, Stale: true, Response: reflect.TypeFor[state.Topology](),
			Doc: "read all nodes and their allocations in columnar form; with ?stale the result can be slightly old",
		},
	}
}

// Topology returns all nodes and their allocations.
func (c *Client) Topology(ctx context.Context, q QueryOptions) (*state.Topology, QueryMeta, error) {
	return readInto[*state.Topology](ctx, c, "topology", "", q, nil)
}

package api

import (
	"context"
	"reflect"

	"github.com/drover-io/drover/state"
)

func overviewRoutes() []Route {
	return []Route{
		{
			Name: "overview", Method: get, Path: "/v1/overview",
			Capability: CapReadJob, Scope: ScopeFilter,
			Where: AtLeader, Stale: true, Response: reflect.TypeFor[state.Overview](),
			Doc: "say whether the cluster is well: what is wrong, since when, why and what would help; counts; " +
				"with ?stale some seconds old",
		},
	}
}

// Overview says whether the cluster is well.
func (c *Client) Overview(ctx context.Context) (*state.Overview, error) {
	out, _, err := readInto[*state.Overview](ctx, c, "overview", "", QueryOptions{}, nil)
	return out, err
}

func roomRoutes() []Route {
	return []Route{
		{
			Name: "room", Method: put, Path: "/v1/room",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Retry: true, Concurrency: 16,
			Request: reflect.TypeFor[state.RoomAsk](), Response: reflect.TypeFor[state.Room](),
			Doc: "say how many allocations of a size would fit, on which nodes, and what is missing for more",
		},
	}
}

// Room says how many allocations of an ask would fit now, and where.
func (c *Client) Room(ctx context.Context, ask *state.RoomAsk) (*state.Room, error) {
	return callInto[state.Room](ctx, c, exchange{route: "room", body: ask})
}

func topologyRoutes() []Route {
	return []Route{
		{
			Name: "topology", Method: get, Path: "/v1/topology",
			Capability: CapNodeRead, Scope: ScopeFilter,
			Where: AtLeader, Stale: true, Response: reflect.TypeFor[state.Topology](),
			Doc: "read every node with what is on it, in columns; with ?stale a little old",
		},
	}
}

// Topology reads every node with what is on it.
func (c *Client) Topology(ctx context.Context, q QueryOptions) (*state.Topology, QueryMeta, error) {
	return readInto[*state.Topology](ctx, c, "topology", "", q, nil)
}

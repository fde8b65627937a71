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

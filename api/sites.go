package api

import (
	"context"
	"reflect"

	"github.com/drover-io/drover/state"
)

func siteRoutes() []Route {
	return []Route{
		{
			Name: "sites", Method: get, Path: "/v1/sites",
			Capability: CapNodeRead, Where: AtLeader, Stale: true, Response: reflect.TypeFor[state.SiteMap](),
			Doc: "list the sites, and the paths of the pod network between them",
		},
	}
}

// Sites returns the sites of the cluster and the paths between them.
func (c *Client) Sites(ctx context.Context, q QueryOptions) (*state.SiteMap, QueryMeta, error) {
	return readInto[*state.SiteMap](ctx, c, "sites", "", q, nil)
}

package apiserver

import (
	"slices"

	"github.com/drover-io/drover/api"
)

func protoCatalog(c *call, req *api.CatalogRequest) (*api.CatalogUpdate, error) {
	if c.s.b.Catalog == nil {
		return nil, api.NewError(api.CodeUnavailable, "", "this agent does not provide the catalog")
	}
	req.Closing = c.s.shutdownCtx.Done()
	return c.s.b.Catalog(c.ctx, req)
}

// protoCatalogToken resolves the token of a catalog client. An open cluster has no valid tokens.
func protoCatalogToken(c *call, req *api.CatalogTokenRequest) (*api.CatalogGrant, error) {
	if _, _, known := c.s.b.Cluster.Leader(); !known { // it may not have applied its log
		return nil, api.NewError(api.CodeNoLeader, "try another server", "%s", c.s.noLeader())
	}
	if l := c.s.b.Links; l != nil && l.Substitute() != "" || c.s.missesACLChanges() {
		return nil, api.NewError(api.CodeUnavailable, "try another server", "this server's state is outdated")
	}

	snap := c.s.b.State.Snapshot()
	g := c.s.grantOf(snap, Caller{Token: req.Token})
	if req.Token == "" || g.open || g.invalidToken {
		return &api.CatalogGrant{}, nil
	}

	namespaces := g.ServiceNamespaces(snap)
	masked := slices.DeleteFunc(slices.Clone(namespaces), g.ReadsTags)
	return &api.CatalogGrant{Namespaces: namespaces, Masked: masked}, nil
}

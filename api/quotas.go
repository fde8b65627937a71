package api

import (
	"context"
	"reflect"

	"github.com/drover-io/drover/state"
)

// QuotaView is a quota with its usage.
type QuotaView struct {
	state.Quota
	Namespaces []string          // the namespaces that share it and that the caller may see
	Usage      []state.QuotaLine // combined usage of all its namespaces
}

func quotaRoutes() []Route {
	return []Route{
		{
			Name: "quota.list", Method: get, Path: "/v1/quotas",
			Capability: CapListJobs, Scope: ScopeFilter, Where: AtLeader, Stale: true, List: true, AnyNamespace: true,
			Response: reflect.TypeFor[[]QuotaView](),
			Doc:      "list the quotas of the caller's namespaces; with operator:read, all quotas",
		},
		{
			Name: "quota.read", Method: get, Path: "/v1/quota/{id}",
			Capability: CapListJobs, Scope: ScopeObject, Where: AtLeader, Stale: true,
			Response: reflect.TypeFor[QuotaView](), Doc: "read a quota and its usage",
		},
		{
			Name: "quota.put", Method: put, Path: "/v1/quota/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[state.Quota](), Response: reflect.TypeFor[WriteResponse](),
			Doc: "create or replace a quota",
		},
		{
			Name: "quota.delete", Method: del, Path: "/v1/quota/{id}",
			Capability: CapOperatorWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "delete a quota that no namespace uses",
		},
	}
}

// Quotas lists one page of quotas.
func (c *Client) Quotas(ctx context.Context, q QueryOptions) ([]QuotaView, QueryMeta, error) {
	return readInto[[]QuotaView](ctx, c, "quota.list", "", q, nil)
}

// Quota reads a quota and its usage.
func (c *Client) Quota(ctx context.Context, name string, q QueryOptions) (*QuotaView, QueryMeta, error) {
	return readInto[*QuotaView](ctx, c, "quota.read", name, q, nil)
}

// PutQuota creates or replaces a quota.
func (c *Client) PutQuota(ctx context.Context, q *state.Quota, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "quota.put", q.Name, w, nil, q)
}

// DeleteQuota deletes a quota that no namespace uses.
func (c *Client) DeleteQuota(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "quota.delete", name, w, nil, nil)
}

package apiserver

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func quotaHandlers() handlers {
	return handlers{
		"quota.list":   read(listQuotas, nil),
		"quota.read":   read(readQuota, nil),
		"quota.put":    withBody(putQuota),
		"quota.delete": respond(deleteQuota),
	}
}

// canSeeQuota reports whether the caller is an operator, or may list the jobs of a namespace that uses the quota.
func (c *call) canSeeQuota(snap *state.Snapshot, q *state.Quota) bool {
	return c.grant.Allows(api.CapOperatorRead, "") || slices.ContainsFunc(snap.QuotaNamespaces(q.Name), c.canSee)
}

func (c *call) quotaView(snap *state.Snapshot, q *state.Quota) api.QuotaView {
	return api.QuotaView{
		Quota:      *q,
		Namespaces: slices.AppendSeq([]string{}, filtered(slices.Values(snap.QuotaNamespaces(q.Name)), c.canSee)),
		Usage:      slices.Concat(snap.QuotaUsage(q).Lines, snap.QuotaStorageUsage(q)),
	}
}

func listQuotas(c *call, snap *state.Snapshot) ([]api.QuotaView, error) {
	rows := filtered(snap.Quotas(), func(q *state.Quota) bool {
		return strings.HasPrefix(q.Name, c.opts.prefix) && c.canSeeQuota(snap, q)
	})
	return page(c, rows, func(q *state.Quota) string { return q.Name },
		func(q *state.Quota) api.QuotaView { return c.quotaView(snap, q) })
}

func readQuota(c *call, snap *state.Snapshot) (*api.QuotaView, error) {
	q := snap.Quota(c.id())
	if q == nil || !c.canSeeQuota(snap, q) {
		return nil, api.NewError(api.CodeNotFound, "list them with `drover quota list` or GET /v1/quotas",
			"quota %s not found", c.id())
	}
	v := c.quotaView(snap, q)
	return &v, nil
}

func putQuota(c *call, q *state.Quota) (*api.WriteResponse, error) {
	if q.Name = cmp.Or(q.Name, c.id()); q.Name != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "quota %s in the path does not match %s in the request body",
			c.id(), q.Name)
	}
	own := c.s.self().Region
	limits := limitsFor(q.Limits, own)
	if len(limits) == 0 && len(q.Limits) > 0 {
		return nil, api.NewError(api.CodeInvalid, "change the limit's region, or omit it",
			"quota %q has no limit for this region, %q", q.Name, own)
	}
	q.Limits = limits
	if err := q.Validate(); err != nil {
		return nil, api.NewError(api.CodeInvalid, "", "quota %q: %s", q.Name, err)
	}
	return c.commit(state.PutQuota{RequestID: c.requestID, Quota: q, Time: c.s.b.Now()})
}

// limitsFor returns the limits for a region. If there are none, it returns those without a region or for the default
// region.
func limitsFor(all []state.QuotaLimit, region string) (limits []state.QuotaLimit) {
	for _, name := range []string{region, "global"} {
		limits = slices.DeleteFunc(slices.Clone(all),
			func(l state.QuotaLimit) bool { return cmp.Or(l.Region, "global") != name })
		if len(limits) > 0 {
			break
		}
	}
	return limits
}

func deleteQuota(c *call) (*api.WriteResponse, error) {
	return c.commit(state.DeleteQuota{RequestID: c.requestID, Name: c.id(), Time: c.s.b.Now()})
}

package consul

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// client identifies the sender of a request.
type client struct {
	addr    netip.Addr
	local   bool // it connects from the address that it connects to, which only this host can do
	proxied bool // it forwards the request of another client
	token   string
}

func addrOf(hostPort string) netip.Addr {
	addr, _ := netip.ParseAddrPort(hostPort) // the zero Addr matches no rule
	return addr.Addr().Unmap().WithZone("")
}

func httpClient(r *http.Request) client {
	h := r.Header
	kind, bearer, _ := strings.Cut(h.Get("Authorization"), " ")
	if !strings.EqualFold(kind, "Bearer") {
		bearer = ""
	}
	c := client{addr: addrOf(r.RemoteAddr),
		token:   strings.TrimSpace(cmp.Or(h.Get("X-Consul-Token"), bearer, r.URL.Query().Get("token"))),
		proxied: len(h.Values("X-Forwarded-For"))+len(h.Values("Forwarded"))+len(h.Values("X-Real-Ip")) > 0}
	if own, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		c.local = c.addr.IsValid() && c.addr == addrOf(own.String())
	}
	return c
}

// onThisNode reports whether a client runs on this node, directly or in an allocation.
func (s *Server) onThisNode(c client) bool {
	return !c.proxied && (c.local || c.addr.IsLoopback() || s.cfg.JobAt(c.addr) != nil)
}

// sourceAccess returns the lists of namespaces that a client sees because of its address. It returns nil if the address
// grants no access.
func (s *Server) sourceAccess(snap *snapshot, c client) [][]string {
	policy, limit := snap.source.Namespaces, snap.source.Limit
	switch job := s.cfg.JobAt(c.addr); {
	case c.proxied:
	case job != nil && seesPolicy(job, limit):
		return [][]string{policy, {job.Namespace}}
	case job != nil:
		return [][]string{{job.Namespace}}
	case c.local, c.addr.IsLoopback(), s.hasAddress(snap, c.addr):
		return [][]string{policy}
	case snap.sources[c.addr] && limit == nil: // any task of that node can connect with its address
		return [][]string{policy}
	}

	if slices.ContainsFunc(s.cfg.AllowedSources(), func(p netip.Prefix) bool { return p.Contains(c.addr) }) {
		return [][]string{policy}
	}
	return nil
}

// hasAddress reports whether an address is one of this node's, which is how DNS recognizes a process of the host.
func (s *Server) hasAddress(snap *snapshot, addr netip.Addr) bool {
	self := cmp.Or(snap.nodes[s.cfg.Self.ID], &s.cfg.Self)
	return addr.String() == self.Address || slices.Contains(self.OtherAddresses, addr.String())
}

// seesPolicy reports whether the tasks of a job see the namespaces of the catalog's policy. limit may be nil.
func seesPolicy(j *state.Job, limit *api.CatalogLimit) bool {
	return limit == nil || (j.CreateIndex <= limit.CreatedUpTo && !slices.Contains(limit.Except, j.Namespace))
}

// maskedForTask returns the namespaces that a client sees only because its job is older than the catalog's limit.
func (s *Server) maskedForTask(snap *snapshot, c client) []string {
	job, limit := s.cfg.JobAt(c.addr), snap.source.Limit
	if c.proxied || job == nil || limit == nil {
		return nil
	}

	if isStored := limit.CreatedUpTo == math.MaxUint64; isStored || !seesPolicy(job, limit) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(snap.source.Namespaces), func(n string) bool { return n == job.Namespace })
}

// authorize returns what a client sees of the current catalog.
func (s *Server) authorize(ctx context.Context, c client) (*view, *httpError) {
	snap, err := s.snapshot(ctx)
	if err != nil {
		return nil, errorf(http.StatusServiceUnavailable, "%v", err)
	}
	v := &view{snapshot: snap, self: &s.cfg.Self, namespaces: s.sourceAccess(snap, c), masked: s.maskedForTask(snap, c)}
	if s.cfg.ServiceTable != nil && s.onThisNode(c) { // other clients have other routes
		v.addresses = s.addresses.current(s.cfg.ServiceTable)
		v.offset = v.addresses.changes
	}

	if c.token != "" {
		trusted, offline := v.namespaces != nil, s.outage.Load() != nil
		g, err := s.tokens.grantOf(ctx, c.token, snap.source.ACLIndex, trusted, offline)
		switch {
		case errors.Is(err, errTooManyTokens):
			return nil, errorf(http.StatusTooManyRequests, "%v", err)
		case err != nil && (!trusted || !offline): // without servers, a leftover token must not lock the client out
			return nil, errorf(http.StatusServiceUnavailable, "no server can check the token; try again")
		case len(g.namespaces) > 0:
			v.add(g.namespaces, g.masked)
		}
		v.offset += g.changes
	}
	if v.namespaces != nil {
		return v, nil
	}
	what := "requests from " + c.addr.String()
	if c.proxied {
		what = "proxied " + what
	}
	return nil, errorf(http.StatusForbidden, "Permission denied: %s need a Drover token that may read jobs; set "+
		"X-Consul-Token, use the agent on the client's own node, or add the address to consul_catalog.allow_cidrs in "+
		"the agent's configuration", what)
}

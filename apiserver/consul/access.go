package consul

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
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
	return !c.proxied && (c.local || c.addr.IsLoopback() || s.cfg.NamespaceAt(c.addr) != "")
}

// sourceAccess returns the lists of namespaces that a client sees because of its address. It returns nil if the address
// grants no access.
func (s *Server) sourceAccess(snap *snapshot, c client) [][]string {
	policy := snap.source.Namespaces
	if !c.proxied {
		if own := s.cfg.NamespaceAt(c.addr); own != "" {
			return [][]string{policy, {own}}
		}
		if c.local || c.addr.IsLoopback() || snap.sources[c.addr] {
			return [][]string{policy}
		}
	}
	if slices.ContainsFunc(s.cfg.AllowedSources(), func(p netip.Prefix) bool { return p.Contains(c.addr) }) {
		return [][]string{policy}
	}
	return nil
}

// authorize returns what a client sees of the current catalog.
func (s *Server) authorize(ctx context.Context, c client) (*view, *httpError) {
	snap, err := s.snapshot(ctx)
	if err != nil {
		return nil, errorf(http.StatusServiceUnavailable, "%v", err)
	}
	v := &view{snapshot: snap, self: &s.cfg.Self, namespaces: s.sourceAccess(snap, c)}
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
			v.namespaces = append(v.namespaces, g.namespaces)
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
		"X-Consul-Token, or add the address to consul_catalog.allow_cidrs in the agent's configuration", what)
}

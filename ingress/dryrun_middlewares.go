package ingress

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/drover-io/drover/state"
)

// Rejection returns why a route's middlewares reject a request, or "" if they may admit it.
func Rejection(r *state.Route, req *http.Request) string {
	if reason := r.Closed(); reason != "" {
		return reason
	}
	from, err := netip.ParseAddrPort(req.RemoteAddr)
	length, _ := strconv.ParseInt(req.Header.Get("Content-Length"), 10, 64) // 0 if it is unknown
	for i := range r.Middlewares {
		switch m := &r.Middlewares[i]; {
		case err == nil && len(m.Allow) > 0 && !containsIP(m.Allow, from.Addr()), containsIP(m.Deny, from.Addr()):
			return "clients from " + from.Addr().String() + " are not allowed"
		case m.AllowHosts != nil && !HostAllowed(m.AllowHosts, req):
			return "the host is not in the allowedHosts of a headers middleware"
		case m.Buffering != nil && m.Buffering.MaxRequest > 0 && length > m.Buffering.MaxRequest:
			return fmt.Sprintf("the request body is larger than %d bytes", m.Buffering.MaxRequest)
		}
	}
	return ""
}

func containsIP(networks []string, ip netip.Addr) bool {
	return slices.ContainsFunc(networks, func(text string) bool {
		n, err := netip.ParsePrefix(text) // package state built it from the service tags
		return err == nil && n.Contains(ip.Unmap())
	})
}

// Conditions describes the requirements of a route's middlewares that a test cannot evaluate.
func Conditions(r *state.Route) (all []string) {
	for i := range r.Middlewares {
		switch m := &r.Middlewares[i]; {
		case m.TLS != nil && m.TLS.RequiresCertificate():
			all = append(all, fmt.Sprintf("a client certificate that TLS options %q accept", m.TLS.Name))
		case m.BasicAuth != nil:
			all = append(all, "a user name and password")
		case m.ForwardAuth != nil:
			all = append(all, "approval by the authentication server "+m.ForwardAuth.Target.URL)
		case m.AllowForwarded != nil:
			all = append(all, "a trusted proxy that reports a client in "+strings.Join(m.AllowForwarded.Networks, ", "))
		}
	}
	return all
}

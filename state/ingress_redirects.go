package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/rule"
)

// urlParts captures the scheme, the port, and the path and query of a URL.
const urlParts = `^(https?)://[^/?]*?(:\d+)?([/?].*)?$`

// allHosts returns the host names that the block serves, followed by those that it redirects.
func (in *Ingress) allHosts() []string { return slices.Concat(in.Hosts, in.RedirectFrom) }

// redirectToFirstHost returns the middlewares of a route for RedirectFrom. scheme is EntryHTTPS, or "" to keep the
// scheme and the port of the request.
func (in *Ingress) redirectToFirstHost(scheme string) []Middleware {
	var host string
	if len(in.Hosts) > 0 { // the block may not have been validated yet
		host, _ = rule.ParseHost(in.Hosts[0])
	}

	origin := "${1}://" + host + "${2}"
	if scheme != "" {
		origin = scheme + "://" + host
	}
	return []Middleware{{
		Redirect: &RouteRedirect{Scheme: scheme, Regex: urlParts, Replacement: origin + "${3}", Permanent: true},
	}}
}

// setHTTPSPort sets the port of a block's redirect if it changes the scheme. 0 means the default.
func (r *RouteRedirect) setHTTPSPort(port int) {
	if r.Scheme == "" || port == 0 {
		return
	}
	r.Port, r.Replacement = port, strings.Replace(r.Replacement, "${3}", fmt.Sprintf(":%d${3}", port), 1)
}

func (v validation) ingressRedirects(at string, in *Ingress) {
	if len(in.RedirectFrom) == 0 {
		return
	}

	if len(in.Hosts) == 0 || !Certifiable(in.Hosts[0]) {
		v.errorf(at, "redirects to the first of hosts, which must be a host name and not a wildcard or an IP address")
	}
	v.atMost(at, len(in.RedirectFrom), maxHosts)
	for _, host := range in.RedirectFrom[:min(len(in.RedirectFrom), maxHosts)] {
		if _, err := rule.ParseHost(host); err != nil {
			v.errorf(at, "%v", err)
		}
	}
}

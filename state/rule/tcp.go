package rule

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/internal/stabletext"
)

// alpnHeader holds the application protocols in the request that stands for a connection.
const alpnHeader = "Alpn"

// ParseTCP parses the rule of a TCP router. It is matched against the result of Connection.
func ParseTCP(text string) (*Rule, error) { return parse(text, findTCPMatcher) }

// Connection returns the request that stands for a TCP connection. serverName and protocols come from the TLS
// ClientHello, and are empty without TLS.
func Connection(client netip.Addr, serverName string, protocols []string) *http.Request {
	return &http.Request{Host: serverName, URL: &url.URL{}, RemoteAddr: client.String(),
		Header: http.Header{alpnHeader: protocols}}
}

// NamesHosts reports whether the rule has a matcher for particular hosts. HostSNI(`*`) is not one.
func (r *Rule) NamesHosts() bool { return r.root.namesHosts() }

func (n *node) namesHosts() bool {
	return len(n.hosts) > 0 || len(n.hostRegexps) > 0 || slices.ContainsFunc(n.operands, (*node).namesHosts)
}

func findTCPMatcher(name string) (matcher, error) {
	for _, m := range []matcher{{"HostSNI", buildHostSNI}, {"HostSNIRegexp", buildHostRegexp},
		{"ClientIP", buildClientIP}, {"ALPN", buildALPN}} {
		if stabletext.EqualFold(m.name, name) {
			return m, nil
		}
	}
	return matcher{}, fmt.Errorf("unknown matcher %s; TCP rules support HostSNI, HostSNIRegexp, ClientIP and ALPN",
		name)
}

func buildHostSNI(values []string, budget *int) (*node, error) {
	if slices.Contains(values, "*") {
		return &node{match: func(*request) bool { return true }}, nil
	}
	return buildHost(values, budget)
}

func buildALPN(values []string, _ *int) (*node, error) {
	return &node{match: func(r *request) bool {
		return slices.ContainsFunc(r.Header[alpnHeader], func(p string) bool { return slices.Contains(values, p) })
	}}, requireValues(values)
}

// RequiresDomain reports whether the rule matches only exact hosts, and hosts in a domain that accept approves.
func (r *Rule) RequiresDomain(accept func(domain string) bool) bool {
	return r.root.requiresDomain(accept)
}

func (n *node) requiresDomain(accept func(domain string) bool) bool {
	requires := func(part *node) bool { return part.requiresDomain(accept) }
	switch n.op {
	case '!':
		return false
	case '&':
		return slices.ContainsFunc(n.operands, requires)
	case '|':
		return !slices.ContainsFunc(n.operands, func(part *node) bool { return !requires(part) })
	}

	patterns := slices.DeleteFunc(slices.Clone(n.hosts), func(host string) bool { return host[0] != '*' })
	for _, text := range n.hostRegexps {
		patterns = append(patterns, endings(text)...)
	}
	return n.namesHosts() && !slices.ContainsFunc(patterns, func(pattern string) bool {
		domain := strings.TrimPrefix(pattern[strings.LastIndexByte(pattern, '*')+1:], ".")
		return slices.Contains(strings.Split(domain, "."), "") || !accept(domain)
	})
}

// endings returns patterns, of which one describes the end of each match of a valid expression.
func endings(text string) []string {
	re, _ := stabletext.ParseRegexp(text)
	all := enumerate(re)
	if all == nil && re.Op == syntax.OpConcat {
		all = sequences(re.Sub[len(re.Sub)-2:]) // such as a literal and $
	}
	if all == nil {
		return []string{"**"}
	}
	return all
}

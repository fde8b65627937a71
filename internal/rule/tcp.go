package rule

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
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
		if strings.EqualFold(m.name, name) {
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

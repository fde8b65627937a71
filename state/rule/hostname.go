package rule

import (
	"net"
	"slices"
	"strings"
)

// IsLocalHost reports whether host is an IP address, a single label, or a name outside the public DNS.
func IsLocalHost(host string) bool {
	return !strings.Contains(host, ".") || net.ParseIP(host) != nil ||
		within(host, "test example invalid localhost local internal lan home.arpa consul nomad")
}

// IsExampleHost reports whether host is in a public domain that RFC 2606 reserves for documentation.
func IsExampleHost(host string) bool { return within(host, "example.com example.net example.org") }

func within(host, domains string) bool {
	return slices.ContainsFunc(strings.Fields(domains), func(d string) bool {
		return strings.HasSuffix("."+host, "."+d)
	})
}

package site

import (
	"net"
	"net/netip"
	"strings"
)

// The peer address of a node is unique in its cluster, because connections are pooled by it. A public node advertises
// its public address. Private addresses repeat between sites, so other workers of a named site advertise an Address.

// suffix is reserved by RFC 6761, so no resolver returns an address for such a name.
const suffix = ".invalid"

// Address is the peer address of an outbound-only worker in a named site.
type Address struct {
	NodeID string
	Site   string
	Local  netip.AddrPort // valid within the site
}

// String returns a host and port such as "192-168-1-50.office.NODE-ID.invalid:4647".
func (a Address) String() string {
	ip, port, _ := net.SplitHostPort(a.Local.String())
	return net.JoinHostPort(strings.ReplaceAll(ip, ".", "-")+"."+a.Site+"."+a.NodeID+suffix, port)
}

// ParseAddress is the inverse of Address.String. It returns false for any other peer address.
func ParseAddress(addr string) (Address, bool) {
	host, port, found := strings.Cut(addr, suffix+":")
	if !found {
		return Address{}, false
	}

	labels := strings.SplitN(host, ".", 3)
	local, err := netip.ParseAddrPort(strings.ReplaceAll(labels[0], "-", ".") + ":" + port)
	if err != nil || len(labels) < 3 {
		return Address{}, false
	}
	return Address{NodeID: labels[2], Site: labels[1], Local: local}, true
}

// External returns the host and port at which users and other sites reach a listener of a node at l, given its address
// within the site. That is the same address if the node is not public, or the listener is on loopback.
func (l Location) External(local string) string {
	host, port, err := net.SplitHostPort(local)
	if err != nil || !l.Public() || net.ParseIP(host).IsLoopback() {
		return local
	}
	return net.JoinHostPort(l.PublicAddress, port)
}

// Describe returns a peer address for use in messages.
func Describe(addr string) string {
	if a, ok := ParseAddress(addr); ok {
		return a.Local.String() + " in site " + a.Site
	}
	return addr
}

package netguard

import (
	"errors"
	"net"
	"net/netip"
	"slices"
)

// ErrNodeLocal is the error for an address that only the node can reach, and that is not the registry's own.
var ErrNodeLocal = errors.New("nodes do not follow a registry to a loopback or link-local address")

// checkUnconfined keeps the registry OnNodes from directing a node to its own services or to a cloud's metadata
// service. A registry that is itself on loopback may use other loopback ports.
func (e Exceptions) checkUnconfined(addr string, to netip.AddrPort) error {
	ip := to.Addr().Unmap()
	ownHost := matches(e.OnNodes, addr) || isLoopbackHost(e.OnNodes)
	loopback := ip.IsLoopback() || ip.IsUnspecified()
	if ip.IsLinkLocalUnicast() || loopback && !ownHost {
		return ErrNodeLocal
	}
	return nil
}

func (e Exceptions) trusts(addr string) bool {
	return slices.ContainsFunc(e.Trusted, func(host string) bool { return matches(host, addr) })
}

func isLoopbackHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

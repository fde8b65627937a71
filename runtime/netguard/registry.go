package netguard

import (
	"errors"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"time"
)

// proxiedLookupTimeout limits the delay on a node that has no resolver for names that are meant for its proxy.
const proxiedLookupTimeout = time.Second

// ErrNodeLocal is the error for an address that only the node can reach, and that is not the registry's own.
var ErrNodeLocal = errors.New("nodes do not follow a registry to a loopback or link-local address")

// checkUnconfined keeps the registry OnNodes from directing a node to its own services or to a cloud's metadata
// service. A registry that is itself on loopback may use other loopback ports. Its name may resolve to loopback only
// with TLS, because the name's owner could first answer with a redirect, and then point the name at loopback.
func (e Exceptions) checkUnconfined(addr string, to netip.AddrPort, plainHTTP bool) error {
	ip := to.Addr().Unmap().WithZone("")
	verifiedName := !plainHTTP && hostname(addr) == hostname(e.OnNodes)
	ownHost := verifiedName || isLoopbackHost(e.OnNodes)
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
	host = hostname(host)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

func hostname(host string) string { return (&url.URL{Host: host}).Hostname() }

package node

import (
	"fmt"
	"net"
	"net/netip"
)

// mtuOf is the size of packets that the link with an address takes.
func mtuOf(ip netip.Addr) (int, error) {
	if ip.IsLoopback() {
		return ordinaryMTU, nil
	}
	links, err := net.Interfaces()
	if err != nil {
		return 0, fmt.Errorf("list network interfaces: %w", err)
	}
	for _, l := range links {
		addrs, _ := l.Addrs() // a link that is just going away
		for _, a := range addrs {
			if own, err := netip.ParsePrefix(a.String()); err == nil && own.Addr() == ip {
				return l.MTU, nil
			}
		}
	}
	return 0, fmt.Errorf("others reach this agent at %s, which is no address of this machine itself", ip)
}

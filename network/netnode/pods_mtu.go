package netnode

import (
	"fmt"
	"net"
	"net/netip"
)

// mtuOf returns the MTU of the interface that has the address ip.
func mtuOf(ip netip.Addr) (int, error) {
	if ip.IsLoopback() {
		return DefaultMTU, nil
	}
	links, err := net.Interfaces()
	if err != nil {
		return 0, fmt.Errorf("list network interfaces: %w", err)
	}
	for _, l := range links {
		addrs, _ := l.Addrs() // fails if the interface is being removed
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr() == ip {
				return l.MTU, nil
			}
		}
	}
	return 0, fmt.Errorf("the agent's advertised address %s is not assigned to a local interface", ip)
}

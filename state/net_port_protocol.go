package state

import (
	"cmp"
	"slices"
)

// Protocols of a Port.
const (
	PortTCP = "tcp"
	PortUDP = "udp"
)

// protocolsOverlap reports whether two values of Port.Protocol have a protocol in common.
func protocolsOverlap(a, b string) bool { return a == "" || b == "" || a == b }

// collides reports whether two static ports of a group would receive the same traffic.
func (p Port) collides(o Port) bool {
	sameAddress := cmp.Or(p.HostNetwork, "default") == cmp.Or(o.HostNetwork, "default")
	return p.Value == o.Value && sameAddress && protocolsOverlap(p.Protocol, o.Protocol)
}

func (n *Network) setsProtocol() bool {
	sets := func(p Port) bool { return p.Protocol != "" }
	return slices.ContainsFunc(n.ReservedPorts, sets) || slices.ContainsFunc(n.DynamicPorts, sets)
}

func (v validation) portProtocol(n *Network, p Port) {
	field := "network.port." + p.Label + ".protocol"
	v.oneOf(field, p.Protocol, "", PortTCP, PortUDP)
	if p.Protocol != "" && n.Mode != NetworkBridge {
		v.errorf(field, "applies only to ports that the node forwards; set mode = %q", NetworkBridge)
	}
}

package state

import (
	"cmp"
	"slices"
)

// Port is one port of a Network.
type Port struct {
	Label string `diff:",label"`
	Value int    `json:",omitempty" diff:"static"` // the static host port; 0 for a dynamic one
	To    int    `json:",omitempty"`               // the port inside the allocation; 0 or -1 means the host port
	// HostNetwork selects the node address to bind, by the name of a host network or as an IPv4 address. "default"
	// means the node's main address. So does "", except with Job.PortsOnAllAddresses. From level 3 on.
	HostNetwork string `json:",omitempty"`
	// Protocol is PortTCP or PortUDP; "" publishes both. From level 6 on.
	Protocol string `json:",omitempty"`
}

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

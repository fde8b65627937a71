package network

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/network/hostports"
)

// ListeningPorts returns the ports that processes listen on in the node's network namespace, in ascending order.
func ListeningPorts() (ports []hostports.Port, err error) {
	for _, protocol := range []string{"tcp", "udp"} {
		found, err := listenersOf(protocol)
		if err != nil {
			return nil, fmt.Errorf("list the host's %s sockets: %w", protocol, err)
		}
		for _, addr := range found {
			ports = append(ports, hostports.Port{Number: int(addr.Port()), Protocol: protocol})
		}
	}

	slices.SortFunc(ports, func(a, b hostports.Port) int {
		return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Protocol, b.Protocol))
	})
	return slices.Compact(ports), nil
}

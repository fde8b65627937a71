package origin

import (
	"iter"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// KeepNamedAddresses gives a newly parsed job the host networks that version 0.7.0 generated for the addresses of its
// ports, such as "ip-10-8-0-1", because the address in their place would replace the allocations. It does not keep one
// that keeps the port from an address that a node has. stored may be nil.
func KeepNamedAddresses(j, stored *state.Job, nodes iter.Seq[*state.Node]) {
	if stored == nil {
		return
	}

	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		before := stored.Group(g.Name)
		if before == nil || len(g.Networks) == 0 {
			continue
		}

		isUnedited := g.Pod != nil && g.Pod.Checksum != "" && g.Pod.Checksum == j.PodChecksum(g)
		for _, ports := range [][]state.Port{g.Networks[0].ReservedPorts, g.Networks[0].DynamicPorts} {
			for k, p := range ports {
				name := "ip-" + strings.ReplaceAll(p.HostNetwork, ".", "-")
				if slices.Contains(before.HostNetworks(), name) && !misleads(name, p.HostNetwork, nodes) {
					ports[k].HostNetwork = name
				}
			}
		}
		if isUnedited {
			g.Pod.Checksum = j.PodChecksum(g)
		}
	}
}

// misleads reports whether nodes have an address, and none of them has it in the named host network.
func misleads(network, address string, nodes iter.Seq[*state.Node]) (exists bool) {
	for n := range nodes {
		if n.AddressIn(network) == address {
			return false
		}
		exists = exists || n.AddressIn(address) != ""
	}
	return exists
}

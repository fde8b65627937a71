package netview

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// Loss tells which endpoints are lost according to a node's current table, so that the connections to them must be
// reset. An endpoint that is draining, or unreachable while the cluster still counts on it, is not lost. A Loss is safe
// for concurrent use.
type Loss struct {
	table *state.NetTable

	// These cover only impaired nodes.
	listed  map[place]bool
	serving map[int]bool // the nodes that have an endpoint in the host network
}

// place is a pod, or a port of a node's host network.
type place struct{ node, slot, port int }

func placeOf(e state.Endpoint) place {
	if e.Slot > 0 {
		return place{node: e.Node, slot: e.Slot}
	}
	return place{node: e.Node, port: e.Port}
}

// LossIn returns the view of a table. It reads all endpoints if any node is impaired.
func LossIn(t *state.NetTable) Loss {
	v := Loss{table: t, listed: map[place]bool{}, serving: map[int]bool{}}
	if len(t.Impaired) == 0 {
		return v
	}

	for i := range t.Services {
		s := &t.Services[i]
		for _, e := range s.Endpoints {
			v.add(e)
		}
		for _, aliases := range s.Aliases {
			for _, r := range aliases.Replicas {
				for rank, p := range r.Pods {
					if rank == 0 || r.PerNode { // the others get no traffic
						v.add(state.Endpoint{Node: p.Node, Slot: p.Slot})
					}
				}
			}
		}
	}
	return v
}

func (v Loss) add(e state.Endpoint) {
	if v.table.Impaired[e.Node] != "" {
		v.listed[placeOf(e)] = true
		v.serving[e.Node] = v.serving[e.Node] || e.Slot == 0
	}
}

// Lost reports whether an endpoint of this or an earlier table is lost. It reads Node, Slot and Port. An endpoint is
// lost if no service lists it any more, and its node is removed, down, or both disconnected and behind a dead path.
// The last case covers the allocations that are replaced while the eviction guard holds their node.
func (v Loss) Lost(e state.Endpoint) bool {
	t := v.table
	if t.Node(e.Node) == nil {
		return len(t.Nodes) > 0 // an empty table says nothing
	}
	if v.listed[placeOf(e)] {
		return false
	}

	switch t.Impaired[e.Node] {
	case state.ImpairedDown:
		onlyPodsAreDown := v.serving[e.Node]
		return e.Slot > 0 || !onlyPodsAreDown
	case state.ImpairedDisconnected:
		_, dead := slices.BinarySearch(t.DeadPaths, e.Node)
		return dead
	default:
		return false
	}
}

package network

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// The sets of addresses that the rules ask.
const (
	setPods    = "pods"    // of this node, each twice: a pod with itself
	setNodes   = "nodes"   // the others, whose pods' packets arrive here
	setGuarded = "guarded" // pods of this node that not everybody reaches
	setAllowed = "allowed" // who reaches one of them, and that; one with itself: everybody outside

	// Addresses and ports of the node that are not redirected, because a host process listens there.
	setHostPrefix = "host-"
	setHostTCP    = setHostPrefix + "tcp"
	setHostUDP    = setHostPrefix + "udp"
)

// member is one or two addresses, or an address and a port, as the kernel has them.
type member string

func (m member) String() string {
	var out []string
	for b := range slices.Chunk([]byte(m), 4) {
		a, _ := netip.AddrFromSlice(b)
		out = append(out, a.String())
	}
	return strings.Join(out, ">")
}

// add puts addresses into a set.
func (w *wanted) add(set string, addrs ...netip.Addr) {
	var m []byte
	for _, a := range addrs {
		m = append(m, a.AsSlice()...)
	}
	w.sets[set] = append(w.sets[set], member(m))
}

// order sorts sets and drops what is twice in one.
func order(sets map[string][]member) {
	for name, set := range sets {
		slices.Sort(set)
		sets[name] = slices.Compact(set)
	}
}

// guard closes a pod to all but its callers. Nodes reach it always: see Config.chains.
func (w *wanted) guard(cfg Config, p Pod, table *state.NetTable) {
	if p.Callers == nil {
		return
	}
	pod := cfg.podAddr(p.Slot)
	w.add(setGuarded, pod)
	if p.Callers.Outside {
		w.add(setAllowed, pod, pod)
	}
	for _, k := range p.Callers.Services {
		s := table.Service(k)
		if s == nil {
			continue
		}
		for _, e := range s.Endpoints {
			if e.Slot > 0 {
				w.add(setAllowed, state.PodAddr(cfg.Range, e.Node, e.Slot), pod)
			}
		}
		for _, c := range s.Others {
			w.add(setAllowed, state.PodAddr(cfg.Range, c.Node, c.Slot), pod)
		}
	}
}

package network

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// The names of the nftables sets that the rules look up.
const (
	setPods    = "pods"    // each local pod paired with itself, to match hairpin traffic
	setNodes   = "nodes"   // the other nodes from which unencrypted overlay packets are accepted
	setGuarded = "guarded" // the local pods that have a network policy
	setAllowed = "allowed" // allowed source and pod pairs; a pod paired with itself allows ingress
	// The local pods that accept their isolated namespace; see namespaceSet.
	setIsolated = "isolated"
	// The pairs of a local pod and a pod whose published ports it may use; see addVisitors.
	setVisitors = "visitors"

	setLimited = "limited" // the local pods whose outgoing connections are restricted
	// The pairs of such a pod and an address that it may connect to. A pod paired with itself may reach all pods
	// and its node.
	setReachable = "reachable"

	// The addresses and ports in the host network of other nodes to which a TCP ingress port leads.
	setRelayed = "relayed"
	// The published ports of other nodes that are translated only for local pods; see divert.
	setDiverted = "diverted"

	// The service addresses and ingress ports whose TCP connections go to another region.
	setFailover = "failover"
	// The local pods that may use them. An address paired with itself allows all pods.
	setFailoverCallers = setFailover + "-callers"

	// The node's addresses and ports of TCP routes, whose UDP packets are not translated.
	setTCPOnly = "tcp-only"
)

// setKey is an element of an nftables set in the kernel's encoding: one or two addresses, which a port may
// follow. In a map, the value follows the key.
type setKey string

func (k setKey) element(set nft.Set) nft.Element {
	if set.ValueSize == 0 {
		return nft.Element{Key: []byte(k)}
	}
	return nft.Element{Key: []byte(k[:set.KeySize]), Value: []byte(k[set.KeySize:])}
}

func (k setKey) String() string {
	var out []string
	for b := range slices.Chunk([]byte(k), 4) {
		a, _ := netip.AddrFromSlice(b)
		out = append(out, a.String())
	}
	return strings.Join(out, ">")
}

// add adds the concatenation of addrs to a set.
func (d *desiredState) add(set string, addrs ...netip.Addr) {
	var m []byte
	for _, a := range addrs {
		m = append(m, a.AsSlice()...)
	}
	d.sets[set] = append(d.sets[set], setKey(m))
}

// addRelayed records the backends of a TCP ingress port that are in the host network of other nodes.
func (d *desiredState) addRelayed(cfg Config, b backends) {
	for _, to := range b.slots {
		if ip := netip.AddrFrom4(to.ip); ip != cfg.HostIP && !cfg.Range.Contains(ip) {
			d.sets[setRelayed] = append(d.sets[setRelayed], setKey(to.bytes()))
		}
	}
}

// sortSets sorts each set and removes its duplicates.
func sortSets(sets map[string][]setKey) {
	for name, set := range sets {
		slices.Sort(set)
		sets[name] = slices.Compact(set)
	}
}

// addNetworkPolicy restricts a pod to its allowed callers. Nodes can always reach it (see Config.chains).
func (d *desiredState) addNetworkPolicy(cfg Config, p Pod, table *state.NetTable) {
	if p.Callers == nil {
		return
	}
	pod := cfg.podAddr(p.Slot)
	d.add(setGuarded, pod)
	if p.Callers.Outside {
		d.add(setAllowed, pod, pod)
	}
	for _, c := range callerPods(table, p.Callers) {
		d.add(setAllowed, state.PodAddr(cfg.Range, c.Node, c.Slot), pod)
	}
}

// callerPods returns the pods of the services that a network policy lists.
func callerPods(table *state.NetTable, callers *state.Callers) (pods []state.NetPod) {
	for _, key := range callers.Services {
		s := table.Service(key)
		if s == nil {
			continue
		}
		for _, e := range s.Endpoints {
			if e.Slot > 0 {
				pods = append(pods, state.NetPod{Node: e.Node, Slot: e.Slot})
			}
		}
		pods = append(pods, s.Others...)
	}
	return pods
}

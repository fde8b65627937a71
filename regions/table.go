package regions

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/drover-io/drover/state"
)

// Table returns what nodes need for the traffic between regions. jobs must include those with exports or failovers.
func Table(snap *state.Snapshot, jobs []*state.Job) *state.NetRegions {
	if !snap.Paired() || snap.Passive() {
		return &state.NetRegions{}
	}

	t := &state.NetRegions{Self: snap.RegionName(), CA: CA(snap)}
	for p := range snap.Peers() {
		peer := state.NetPeer{Name: p.Name, Authorities: p.Accepted(), Revoked: p.Revoked}
		for _, addr := range p.Gateways {
			peer.Gateways = append(peer.Gateways, netip.AddrPortFrom(addr, state.DefaultGatewayPort))
		}
		t.Peers = append(t.Peers, peer)
	}

	exported, failingOver := snap.PortBackends(jobs)
	ambiguous := snap.AmbiguousPorts(jobs)
	isAmbiguous := func(e state.NetExport) bool { return slices.Contains(ambiguous, e.ServicePort) }
	for _, j := range jobs {
		exports, failovers := j.RegionPorts()
		t.Exports = append(t.Exports, slices.DeleteFunc(exports, isAmbiguous)...)
		for _, f := range failovers {
			f.Backend = failingOver[f.ServicePort]
			f.Regions = Targets(snap, &f)
			if slices.Contains(ambiguous, f.ServicePort) {
				f.Regions = nil
			}
			t.Failovers = append(t.Failovers, f)
		}
	}

	t.Exports = mergeExports(snap, t.Exports)
	for i := range t.Exports {
		t.Exports[i].Backend = exported[t.Exports[i].ServicePort]
	}

	slices.SortStableFunc(t.Failovers, func(a, b state.NetFailover) int {
		return cmp.Or(a.Compare(b.ServicePort), strings.Compare(a.JobID, b.JobID))
	})

	digest := xxhash.New()
	_ = json.NewEncoder(digest).Encode(t) // never fails
	t.Digest = digest.Sum64()
	return t
}

// Targets returns the regions of a failover in which its port is ready and usable, in order. Doubtful ones come last.
func Targets(snap *state.Snapshot, f *state.NetFailover) (out []string) {
	var doubtful []string
	for _, name := range f.Regions {
		p := snap.Peer(name)
		if p == nil || len(p.Gateways) == 0 {
			continue
		}

		switch ready := FindReady(p.Ready, f.ServicePort); {
		case ready == nil || !f.Backend.MayUse(ready.Backend):
		case ready.Doubtful:
			doubtful = append(doubtful, name)
		default:
			out = append(out, name)
		}
	}
	return append(out, doubtful...)
}

// Mismatches returns the regions of a failover that export its port from a block that its routes must not reach.
func Mismatches(snap *state.Snapshot, f *state.NetFailover) (out []string) {
	for _, name := range f.Regions {
		p := snap.Peer(name)
		if p == nil {
			continue
		}
		if ready := FindReady(p.Ready, f.ServicePort); ready != nil && !f.Backend.MayUse(ready.Backend) {
			out = append(out, name)
		}
	}
	return out
}

// FindReady returns the entry for a port in a sorted list, or nil.
func FindReady(all []state.ReadyPort, port state.ServicePort) *state.ReadyPort {
	i, found := slices.BinarySearchFunc(all, port, state.ReadyPort.Compare)
	if !found {
		return nil
	}
	return &all[i]
}

// mergeExports returns one export for each port, with only the paired regions.
func mergeExports(snap *state.Snapshot, all []state.NetExport) (out []state.NetExport) {
	byPort, wakers := map[state.ServicePort][]string{}, map[state.ServicePort][]string{}
	for _, e := range all {
		wakers[e.ServicePort] = append(wakers[e.ServicePort], e.Wakers...)
		for _, name := range e.Regions {
			if snap.Peer(name) != nil {
				byPort[e.ServicePort] = append(byPort[e.ServicePort], name)
			}
		}
	}

	for port, names := range byPort {
		slices.Sort(names)
		e := state.NetExport{ServicePort: port, Regions: slices.Compact(names)}
		for _, name := range e.Regions {
			if slices.Contains(wakers[port], name) {
				e.Wakers = append(e.Wakers, name)
			}
		}
		out = append(out, e)
	}
	slices.SortFunc(out, func(a, b state.NetExport) int { return a.Compare(b.ServicePort) })
	return out
}

// HasEndpoint reports whether a port of a service has a ready endpoint that is exported to a peer.
func HasEndpoint(t *state.NetTable, port state.ServicePort, peer string) bool {
	s := t.Service(port.Key())
	serves := func(e state.Endpoint) bool { return e.ServesRegion(peer, port.Port) }
	return s != nil && slices.ContainsFunc(s.Endpoints, serves)
}

// IsDoubtful returns state.ReadyPort.Doubtful for a port that is exported to a peer.
func IsDoubtful(t *state.NetTable, port state.ServicePort, peer string) bool {
	public := WithoutPreviews(t.Regions, t.Service(port.Key()), state.Tunnel{ServicePort: port, Region: peer})
	connected := func(e state.Endpoint) bool { return !IsCutOff(t.Impaired[e.Node], e.Slot) }
	return HasEndpoint(t, port, peer) && !slices.ContainsFunc(public, connected)
}

// GatewayAddr returns the address at which other regions reach a node. ok is false if the node is not a gateway,
// because the cluster has sites and the node has no public address.
func GatewayAddr(t *state.NetTable, n *state.NetNode) (addr netip.Addr, ok bool) {
	if n.Public.IsValid() {
		return n.Public, true
	}

	hasLocation := func(n state.NetNode) bool { return n.Site != "" || n.Public.IsValid() }
	return n.HostIP, !slices.ContainsFunc(t.Nodes, hasLocation)
}

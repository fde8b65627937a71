package status

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// KeepsTraffic returns a function that reports whether an allocation is an endpoint of all its services although a
// check of one fails; see state.Snapshot.Offers. It reads each service once, and is not safe for concurrent use.
func KeepsTraffic(snap *state.Snapshot) func(*state.Alloc) bool {
	endpoints := map[state.ServiceKey]map[string]bool{} // allocation IDs
	isEndpoint := func(o state.Offer) bool {
		k := state.ServiceKey{Namespace: o.Namespace, Name: o.Service.Name}
		if endpoints[k] == nil {
			endpoints[k] = map[string]bool{}
			for _, e := range snap.Endpoints(k.Namespace, k.Name) {
				endpoints[k][e.AllocID] = true
			}
		}
		return endpoints[k][o.ID]
	}

	return func(a *state.Alloc) (kept bool) {
		if snap.ClientStatus(a) != state.ClientRunning || len(snap.ReadyServices(a)) == 0 {
			return false
		}
		for o := range snap.OffersOf(a) {
			if o.Why != "" && !isEndpoint(o) {
				return false
			}
			kept = kept || o.Why != ""
		}
		return kept
	}
}

// keepsTraffic reports whether KeepsTraffic is true for a replica of a group.
func (s *survey) keepsTraffic(g *state.TaskGroup) bool {
	keeps := KeepsTraffic(s.snap)
	return slices.ContainsFunc(s.replicas[g.Name], func(r replica) bool { return r.newest != nil && keeps(r.newest) })
}

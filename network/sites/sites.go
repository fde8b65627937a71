package sites

import (
	"maps"
	"slices"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

// Status is the status of all sites.
type Status struct {
	state.SiteMap
	snap  *state.Snapshot
	sites map[string]*members // by name
}

// members summarizes the machines of one site.
type members struct {
	state.Site
	stored     string // the name as nodes store it
	ids        []string
	roundTrips []time.Duration
	hasLeader  bool

	hasPods  bool // a node has a pod network, or had one when it was last ready
	hasPaths bool // this site and another have ready nodes with a pod network

	// These count the ready nodes that have a pod network.
	pods, encrypting, outboundOnly, isolated int
	losesTo                                  map[string]bool // the sites to which such a node reports a failing path
}

// StatusOf returns the status of a cluster's sites. roundTrips is by node ID, and may be nil.
func StatusOf(snap *state.Snapshot, cluster *state.ClusterHealth, roundTrips map[string]time.Duration) *Status {
	s := &Status{snap: snap, sites: map[string]*members{}}
	s.addMachines(cluster.Servers, roundTrips)

	names := slices.Sorted(maps.Keys(s.sites))
	for _, m := range s.sites {
		m.summarize(cluster.Voters)
	}

	s.Sites, s.Paths = []state.Site{}, []state.SitePath{}
	for i, a := range names {
		for _, b := range names[i+1:] {
			s.addPath(s.sites[a], s.sites[b])
		}
		s.Sites = append(s.Sites, s.sites[a].Site)
	}
	return s
}

// Machines returns the IDs of the nodes and servers of the site with a name.
func (s *Status) Machines(name string) []string { return s.sites[name].ids }

func (s *Status) addMachines(servers []state.ServerHealth, roundTrips map[string]time.Duration) {
	for n := range s.snap.PresentNodes() {
		m := s.siteOf(n.Site)
		m.add(n.ID, n.Location(), n.Status == state.NodeStatusReady, roundTrips[n.ID])
		s.addPods(m, n)
	}

	for _, server := range servers {
		at := site.Location{Site: server.Site, PublicAddress: server.PublicAddress}
		unknown := !server.Alive && server.GossipAddr == "" // gossip has forgotten it, and with it its site
		switch n := s.snap.Node(server.ID); {
		case s.snap.WasRemoved(server.ID), n == nil && unknown:
			continue
		case n != nil:
			at = n.Location()
		default:
			s.siteOf(at.Site).add(server.ID, at, server.Alive, roundTrips[server.ID])
		}

		if server.Voter {
			s.siteOf(at.Site).Voters++
		}
		if server.Leader {
			s.siteOf(at.Site).hasLeader = true
		}
	}
}

func (s *Status) siteOf(stored string) *members {
	name := site.Name(stored)
	if s.sites[name] == nil {
		s.sites[name] = &members{Site: state.Site{Name: name}, stored: stored, losesTo: map[string]bool{}}
	}
	return s.sites[name]
}

func (m *members) add(id string, at site.Location, ready bool, roundTrip time.Duration) {
	m.Nodes++
	m.ids = append(m.ids, id)
	if at.Public() {
		m.Public++
	}

	if ready {
		m.Ready++
	}
	if ready && roundTrip > 0 {
		m.roundTrips = append(m.roundTrips, roundTrip)
	}
}

func (m *members) summarize(voters int) {
	m.HoldsQuorum = m.Voters > voters/2
	if len(m.roundTrips) > 0 {
		slices.Sort(m.roundTrips)
		m.RoundTrip = m.roundTrips[len(m.roundTrips)/2]
	}

	switch {
	case m.Ready == m.Nodes:
		m.Status = state.SiteReady
	case m.Ready > 0 || m.hasLeader:
		m.Status = state.SiteDegraded
	default:
		m.Status = state.SiteUnreachable
	}
}

package sites

import (
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/site"
)

func carriesPods(n *state.Node) bool {
	return n != nil && n.Status == state.NodeStatusReady && n.PodsWork()
}

// addPods records the state of a node's pod network in its site.
func (s *Status) addPods(m *members, n *state.Node) {
	m.hasPods = m.hasPods || n.HasPods()
	if !carriesPods(n) {
		return
	}

	m.pods++
	if n.Encrypts() {
		m.encrypting++
	}
	if !n.Location().Public() {
		m.outboundOnly++
	}
	if n.HasCondition(state.ConditionPodNetworkIsolated) {
		m.isolated++
	}

	for _, c := range n.Conditions {
		// A peer that is down or isolated says nothing about the path to the rest of its site.
		if peer := s.remotePeer(n, c); peer != nil && peer.Impairment() == "" {
			m.losesTo[site.Name(peer.Site)] = true
		}
	}
}

// remotePeer returns the node of another site to which a condition of n reports a failing path, or nil.
func (s *Status) remotePeer(n *state.Node, c state.Condition) *state.Node {
	if c.Code != state.ConditionPodPathFailing {
		return nil
	}
	if peer := s.snap.Node(c.Subject); peer != nil && peer.Site != n.Site {
		return peer
	}
	return nil
}

// Covers reports whether the paths between sites account for a condition of a ready node.
func (s *Status) Covers(n *state.Node, c state.Condition) bool {
	if c.Code == state.ConditionPodNetworkIsolated {
		m := s.sites[site.Name(n.Site)]
		return m != nil && m.hasPaths && m.isolated == m.pods
	}
	return s.remotePeer(n, c) != nil
}

func (m *members) hasPathEnd() bool {
	return m.pods > 0 || m.hasPods && m.Status == state.SiteUnreachable
}

func (m *members) loses(to *members) bool { return m.isolated == m.pods || m.losesTo[to.Name] }

func (s *Status) addPath(a, b *members) {
	if !a.hasPathEnd() || !b.hasPathEnd() {
		return
	}

	p := state.SitePath{A: a.Name, B: b.Name, Status: state.SitePathFailing, Fault: state.SitePathUnreachable}
	if a.pods > 0 && b.pods > 0 {
		p = s.pathBetween(a, b)
		a.hasPaths, b.hasPaths = true, true
		if p.Fault != "" {
			a.Status, b.Status = state.SiteDegraded, state.SiteDegraded
		}
	}
	s.Paths = append(s.Paths, p)
}

// pathBetween returns the path between two reachable sites.
func (s *Status) pathBetween(a, b *members) state.SitePath {
	p := state.SitePath{A: a.Name, B: b.Name, Status: state.SitePathDirect}
	needsRelay, relay := a.outboundOnly > 0 && b.outboundOnly > 0, s.snap.SiteRelay(a.stored, b.stored)
	if needsRelay && relay != nil {
		p.Status, p.Relay, p.RelayID = state.SitePathRelayed, relay.Name, relay.ID
	}

	switch {
	case a.encrypting == 0, b.encrypting == 0:
		p.Status, p.Fault = state.SitePathNone, state.SitePathNoWireGuard
	case a.encrypting < a.pods, b.encrypting < b.pods:
		p.Status, p.Fault = state.SitePathFailing, state.SitePathNoWireGuard
	case needsRelay && relay == nil:
		p.Status, p.Fault = state.SitePathNone, state.SitePathNoRelay
	case needsRelay && relay.Impairment() == state.ImpairedDown:
		p.Status, p.Fault = state.SitePathFailing, state.SitePathRelayDown
	case a.loses(b), b.loses(a):
		p.Status, p.Fault = state.SitePathFailing, state.SitePathPacketLoss
		if needsRelay && !carriesPods(relay) { // the kernel of a disconnected relay may still forward
			p.Fault = state.SitePathRelayDown
		}
	}
	return p
}

package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/e2e/model/soak/jobgen"
	"github.com/drover-io/drover/state"
)

// Sites describes a cluster whose machines are in several sites.
type Sites interface {
	// Site returns the name of a node's site.
	Site(node int) string
	// Homes returns the outbound-only nodes.
	Homes() []int
	// ChangePublicAddress gives the router of such a node a new address.
	ChangePublicAddress(node int) error
}

// siteFaults returns the faults of which each round with faults has one more.
func siteFaults() []fault { return []fault{cutSite, changePublicAddress, killRelay} }

func (m *model) siteOf(node int) string {
	if m.Sites == nil {
		return ""
	}
	return m.Sites.Site(node)
}

func (m *model) sameSite(a, b int) bool { return m.siteOf(a) == m.siteOf(b) }

func cutSite(_ context.Context, m *model, n *node, _ *rand.Rand) (func() error, error) {
	var side []*node
	for _, other := range m.nodes {
		m.disrupt(other) // the site may have the quorum
		if m.sameSite(n.index, other.index) {
			side = append(side, other)
		}
	}

	m.log("FAULT site %s loses its uplink", m.siteOf(n.index))
	return m.partition(side...)
}

func changePublicAddress(_ context.Context, m *model, _ *node, r *rand.Rand) (func() error, error) {
	n := m.nodes[pick(r, m.Sites.Homes())]
	m.log("FAULT site %s gets a new public address", m.siteOf(n.index))
	return nil, m.Sites.ChangePublicAddress(n.index)
}

// killRelay powers off the node that was the relay when the cluster last converged.
func killRelay(ctx context.Context, m *model, _ *node, r *rand.Rand) (func() error, error) {
	m.log("FAULT the relay %s dies", m.relay.name)
	return rebootNode(ctx, m, m.relay, r)
}

// nearest returns the processes to which a node balances a service: those of its site, or all if it has none.
func nearest[P interface{ node() int }](m *model, from int, all []P) []P {
	local := slices.DeleteFunc(slices.Clone(all), func(p P) bool { return !m.sameSite(from, p.node()) })
	if len(local) == 0 {
		return all
	}
	return local
}

// readyNear is like view.ready, but returns only the allocations that get a node's traffic.
func (m *model) readyNear(n *node, j *job, v *view) []string {
	near := *v
	ready := slices.DeleteFunc(v.processesOf(j), func(p Process) bool { return !v.statuses[p.ID].Ready })
	near.processes = nearest(m, n.index, ready)
	return near.ready(j)
}

// near returns those listeners of a service that get a node's traffic.
func (o *outcome) near(node int, service string, all []listener) []listener {
	disablesLocality := func(s *jobgen.Service) bool { return s.Name == service && s.Locality == "none" }
	if len(o.backends(disablesLocality)) > 0 {
		return all
	}
	return nearest(o.model, node, all)
}

// isAddressable reports whether a listener's address is valid on a node. That of a machine is valid only in its site.
func (o *outcome) isAddressable(l listener, from int) bool {
	return o.sameSite(from, l.Node) || l.group.Network(l.spec) == "bridge"
}

// sitesAreConnected checks I42, and records the relay.
func sitesAreConnected(ctx context.Context, m *model, _ *view) error {
	if m.Sites == nil {
		return nil
	}

	sites, _, err := m.cluster.API(m.nextNode()).Sites(ctx, api.QueryOptions{})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(m.nodes, func(n *node) bool {
		return slices.ContainsFunc(sites.Paths, func(p state.SitePath) bool { return p.RelayID == n.id })
	})
	if i < 0 {
		return fmt.Errorf("no node is a relay: %+v", sites.Paths)
	}
	m.relay = m.nodes[i]

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, from := range m.nodes {
		for _, to := range m.nodes {
			stats, err := m.cluster.API(from.index).HostStats(ctx, api.AgentRef{Node: to.id})
			if err != nil || stats.NodeID != to.id {
				return errors.Join(fmt.Errorf("a request through %s does not reach %s", from.name, to.name), err)
			}
		}
	}
	return nil
}

package network

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/network/nft"
)

// IP forwarding is one switch for the whole machine. If the agent has turned it on, neighbors must not be able to use
// the machine as a router. Docker or a VPN that starts later finds the switch on, and needs forwarding for the links
// that it creates. The guard therefore drops only the new connections that arrive on the machine's earlier links.

// forwardGuardChain is empty unless the agent has turned on forwarding.
const forwardGuardChain = "forward-guard"

// guardedLink is a link whose neighbors may not use the machine as a router.
type guardedLink struct {
	name   string
	uplink bool // it has a default route
	bridge bool
}

// forwardGuard holds the guarded links, sorted by name.
type forwardGuard []guardedLink

// ForeignLinks returns the names of the machine's links, except those of the pod network.
func ForeignLinks() (names []string, err error) {
	links, err := netlink.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list network links: %w", err)
	}

	for _, l := range links {
		if name := l.Attrs().Name; !isDroverLink(name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// forwardGuard returns the links to guard. Among those with an address, these are the ones that existed when the agent
// turned on forwarding, those with a default route, and network cards that were added later.
func (c Config) forwardGuard(o *observed) (guard forwardGuard) {
	if c.OwnsForwarding == nil {
		return nil
	}
	earlier, owns := c.OwnsForwarding()
	if !owns {
		return nil
	}

	for _, name := range slices.Sorted(maps.Keys(o.links)) {
		index := o.links[name].index
		kind := o.kinds[index]
		l := guardedLink{name: name, uplink: o.defaultRoutes[index], bridge: kind == "bridge"}

		// Container engines keep their bridges while they are stopped.
		existed := slices.Contains(earlier, name) && (!l.bridge || index == o.uplink)
		physical := kind == "" || kind == "bond" || kind == "vlan"
		if (existed || physical || l.uplink) && o.addressed[index] && name != "lo" && !isDroverLink(name) {
			guard = append(guard, l)
		}
	}
	return guard
}

// rules returns the rules of forwardGuardChain.
func (g forwardGuard) rules(pods netip.Prefix) []nft.Rule {
	if len(g) == 0 {
		return nil
	}

	rules := []nft.Rule{
		nft.Join(nft.In(nft.Source, pods), nft.Return),
		nft.Join(nft.In(nft.Destination, pods), nft.Return),
		nft.Join(nft.Begun, nft.Return),
		nft.Join(nft.Led, nft.Return), // a TCP ingress port, or a port that another program publishes
	}
	for _, l := range g {
		if l.bridge { // with br_netfilter, the frames that a bridge switches also pass this chain
			rules = append(rules, nft.Join(nft.InBy(l.name), nft.OutBy(l.name), nft.Return))
		}
		if l.uplink {
			rules = append(rules, nft.Join(nft.InBy(l.name), nft.Drop))
			continue
		}

		// A private network may use a later link, such as that of a site-to-site VPN.
		for _, to := range g {
			rules = append(rules, nft.Join(nft.InBy(l.name), nft.OutBy(to.name), nft.Drop))
		}
	}
	return rules
}

// startForwarding turns on forwarding, and lets the agent record if it was off.
func (c Config) startForwarding() error {
	if c.RecordForwarding != nil {
		if err := c.RecordForwarding(); err != nil {
			c.Log.Warn("cannot record that IP forwarding was off; the node may forward its neighbors' packets",
				"error", err)
		}
	}
	return enableForwarding()
}

// updateForwardGuard applies the guard for the machine's current links. n.mu must be held.
func (n *Network) updateForwardGuard(o *observed) error {
	if o == nil || o == n.guardedFor {
		return nil
	}
	n.guardedFor = o

	guard := n.cfg.forwardGuard(o)
	if slices.Equal(guard, n.ruleset.guard) {
		return nil
	}
	n.ruleset.guard, n.ruleset.current = guard, nil
	return n.sync() // inspections retry a failure
}

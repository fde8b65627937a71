package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/vishvananda/netlink"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// isolate makes the pods of isolated namespaces that have no network policy and no closed networks accept only their
// own namespace, the nodes and external traffic. own holds the node's addresses.
func (d *desiredState) isolate(cfg Config, table *state.NetTable, pods []projectPod, own []netip.Addr) {
	for _, all := range table.Isolation.Pods {
		for _, p := range all {
			d.divert(cfg, table, p, own)
		}
	}

	var namespaces []string
	for _, p := range pods {
		if _, isolated := table.Isolation.Pods[p.Namespace]; isolated && p.Callers == nil && !p.followsNetworks() {
			namespaces = append(namespaces, p.Namespace)
			d.add(setGuarded, p.addr)
			d.add(setAllowed, p.addr, p.addr)
			d.add(setIsolated, p.addr)
		}
	}
	slices.Sort(namespaces)
	namespaces = slices.Compact(namespaces)
	d.namespaces = len(namespaces)

	for i, namespace := range namespaces {
		set := namespaceSet(i)
		for _, p := range table.Isolation.Pods[namespace] {
			if p.Node != cfg.Number { // the node knows its own pods sooner than the table does
				d.add(set.Name, state.PodAddr(cfg.Range, p.Node, p.Slot))
			}
		}
		for _, p := range pods {
			if p.Namespace == namespace {
				d.add(set.Name, p.addr)
			}
		}
	}
}

// namespaceSet holds all pods of one of the isolated namespaces that have a pod in setIsolated. As pairs in setAllowed,
// they would take an element for each local pod.
func namespaceSet(i int) nft.Set {
	return nft.Set{Name: "namespace-" + strconv.Itoa(i), KeyType: nft.TypeAddress, KeySize: 4}
}

// namespaceRules returns the rules that allow connections within isolated namespaces.
func (c Config) namespaceRules() (rules []nft.Rule) {
	for i := range c.namespaces {
		set := namespaceSet(i).Name
		rules = append(rules, nft.Join(nft.Known(set, nft.Destination), nft.Known(set, nft.Source),
			nft.Known(setIsolated, nft.Destination), nft.Return))
	}
	return rules
}

// divert sends the connections of local pods to a remote pod's published ports through the pod network. They would
// otherwise be masqueraded, and pass as external traffic.
func (d *desiredState) divert(cfg Config, table *state.NetTable, p state.IsolatedPod, own []netip.Addr) {
	add := func(ip netip.Addr, published netip.AddrPort) {
		if !ip.IsValid() || slices.Contains(own, ip) {
			return // a host network may have the same address on every node
		}
		from, pod := newHostPort(ip, int(published.Port())), state.PodAddr(cfg.Range, p.Node, p.Slot)
		d.forward("", from, newHostPort(pod, p.Ports[published]))
		if port, found := p.UDPPorts[published]; found {
			d.forward(state.PortUDP, from, newHostPort(pod, port))
		}
		d.sets[setDiverted] = append(d.sets[setDiverted], setKey(from.bytes()))
	}

	for published := range p.Ports {
		if p.Node != cfg.Number && !table.Remote(p.Node) { // here, another site's address belongs to another machine
			add(published.Addr(), published)
		}
		if n := table.Node(p.Node); n != nil && (published.Addr() == n.HostIP || published.Addr() == n.Public) {
			add(n.Public, published)
			if !table.Remote(p.Node) {
				add(n.Holds, published)
			}
		}
	}
}

// addIsolation adds the rules of isolated namespaces, Compose networks and a passive cluster. n.mu must be held.
func (n *Network) addIsolation(d *desiredState) error {
	isolation := n.table.Isolation
	projects := newProjectNetworks(n.cfg, isolation, n.localPods())
	if isolation != nil && len(isolation.Pods) > 0 {
		own, err := n.ownAddrs()
		if err != nil {
			return err
		}
		d.isolate(n.cfg, n.table, projects.local, own)
	}

	d.closeProjects(projects)
	d.addVisitors(projects, isolation)
	d.limitOutgoing(projects, n.table)
	sortSets(d.sets)
	return nil
}

func (n *Network) ownAddrs() ([]netip.Addr, error) {
	addrs, err := n.host.AddrList(nil, netlink.FAMILY_V4)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("list the node's addresses: %w", err)
	}

	own := []netip.Addr{n.cfg.HostIP}
	for _, a := range addrs {
		ip, _ := netip.AddrFromSlice(a.IP)
		own = append(own, ip.Unmap())
	}
	return own, nil
}

package network

import (
	"net/netip"
	"slices"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// projectPod is a local pod with its group of a Compose project.
type projectPod struct {
	Pod
	addr  netip.Addr
	group *state.NetGroup // nil if it belongs to no project
}

// projectNetworks answers which pods the networks of Compose projects connect.
type projectNetworks struct {
	cfg    Config
	groups []state.NetGroup
	local  []projectPod
}

func newProjectNetworks(cfg Config, isolation *state.NetIsolation, pods []Pod) projectNetworks {
	n := projectNetworks{cfg: cfg}
	if isolation != nil {
		n.groups = isolation.Groups
	}
	for _, p := range pods {
		n.local = append(n.local, projectPod{p, cfg.podAddr(p.Slot), p.netGroup(isolation)})
	}
	return n
}

func (p Pod) job() state.JobKey { return state.JobKey{Namespace: p.Namespace, ID: p.JobID} }

// netGroup returns the pod's group of a Compose project, or nil. A pod of a closed project that the table does not list
// yet has no network, so that it is never more open than it should be.
func (p Pod) netGroup(isolation *state.NetIsolation) *state.NetGroup {
	g := isolation.Group(p.job(), p.Group)
	if p.NetworksClosed && (g == nil || !g.Closed) {
		return &state.NetGroup{Closed: true, Internal: true}
	}
	return g
}

// followsNetworks reports whether Compose networks decide who may connect. A network policy takes precedence.
func (p projectPod) followsNetworks() bool {
	return p.group != nil && p.group.Closed && p.Callers == nil
}

// remote returns the addresses of the pods on other nodes. The node knows its own pods sooner than the table does.
func (n projectNetworks) remote(pods []state.NetPod) (addrs []netip.Addr) {
	for _, p := range pods {
		if p.Node != n.cfg.Number {
			addrs = append(addrs, state.PodAddr(n.cfg.Range, p.Node, p.Slot))
		}
	}
	return addrs
}

// neighbors returns the pods that share a network with a group.
func (n projectNetworks) neighbors(g *state.NetGroup) (addrs []netip.Addr) {
	for i := range n.groups {
		if other := &n.groups[i]; g.SharesNetwork(other) {
			addrs = append(addrs, n.remote(other.Pods)...)
		}
	}
	for _, p := range n.local {
		if p.group != nil && g.SharesNetwork(p.group) {
			addrs = append(addrs, p.addr)
		}
	}
	return addrs
}

// guests returns the pods of the jobs that a group admits.
func (n projectNetworks) guests(g *state.NetGroup) (addrs []netip.Addr) {
	addrs = n.remote(g.Guests)
	for _, p := range n.local {
		if slices.ContainsFunc(g.Admits, func(k state.JobKey) bool { return k.Covers(p.job()) }) {
			addrs = append(addrs, p.addr)
		}
	}
	return addrs
}

// closeProjects makes the pods of closed projects accept only their neighbors, their guests, the nodes and external
// traffic.
func (d *desiredState) closeProjects(n projectNetworks) {
	for _, p := range n.local {
		if !p.followsNetworks() {
			continue
		}

		d.add(setGuarded, p.addr)
		d.add(setAllowed, p.addr, p.addr)
		for _, from := range slices.Concat(n.neighbors(p.group), n.guests(p.group)) {
			d.add(setAllowed, from, p.addr)
		}
	}
}

// addVisitors lets local pods use the published ports and TCP ingress ports of closed projects, as any outside client
// can. An isolated namespace still rejects the others. It must follow divert.
func (d *desiredState) addVisitors(n projectNetworks, isolation *state.NetIsolation) {
	namespaces := map[netip.Addr]string{} // of the pods that follow their networks
	for _, g := range n.groups {
		if !g.Closed || g.HasPolicy {
			continue
		}
		for _, addr := range n.remote(g.Pods) {
			namespaces[addr] = g.Job.Namespace
		}
	}
	for _, p := range n.local {
		if p.followsNetworks() {
			namespaces[p.addr] = p.Namespace
		}
	}
	if isolation == nil || len(namespaces) == 0 {
		return
	}

	for to := range d.publishedPods(n.cfg) {
		namespace, isClosed := namespaces[to]
		_, isIsolated := isolation.Pods[namespace]
		for _, from := range n.local {
			if isClosed && (!isIsolated || from.Namespace == namespace) {
				d.add(setVisitors, from.addr, to)
			}
		}
	}
}

// publishedPods returns the addresses to which the ports of nodes lead.
func (d *desiredState) publishedPods(cfg Config) map[netip.Addr]bool {
	pods := map[netip.Addr]bool{}
	add := func(from hostPort, backends ...hostPort) {
		if cfg.Range.Contains(netip.AddrFrom4(from.ip)) {
			return
		}
		for _, to := range backends {
			pods[netip.AddrFrom4(to.ip)] = true
		}
	}

	for from, b := range d.services {
		add(from, b.slots...)
	}
	for key, to := range d.translations {
		add(key.from, to)
	}
	return pods
}

// visits matches the connections of a protocol that addVisitors allows. The pod's own address, its services and its
// closed ports stay closed to them.
func (c Config) visits(p transportProtocol) nft.Rule {
	return nft.Join(nft.Protocol(p.number), nft.Known(setVisitors, nft.Source, nft.Destination),
		nft.AskedOutside(c.Range), nft.NotAsked(setClosedPrefix+p.name))
}

package network

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// While a service port fails over, its TCP connections are translated to a port of the edge, which looks up their
// original destination and tunnels them to another region. They pass no pod whose network policy could reject them, so
// only the connections of allowed callers are translated. The others are rejected as for any service without endpoints.

// regionRules selects the static rules that a node needs only for traffic between regions.
type regionRules struct {
	failover bool // some service has a failover, whether or not it is in use
	gateway  bool // other regions connect to this node
}

// byChain returns the rules to insert at the start of the static chains.
func (r regionRules) byChain(c Config) map[string][]nft.Rule {
	tcp := nft.Protocol(unix.IPPROTO_TCP)
	rules := map[string][]nft.Rule{}

	if r.failover {
		edge := netip.MustParseAddr(state.ResolverAddr)
		toEdge := nft.Join(nft.In(nft.Destination, netip.PrefixFrom(edge, 32)), tcp, nft.To(state.DefaultGatewayPort))
		fromEdge := nft.Join(nft.In(nft.Source, netip.PrefixFrom(edge, 32)),
			tcp, nft.SourcePort(state.DefaultGatewayPort))
		failsOver := nft.Join(tcp, nft.KnownPort(setFailover, nft.Destination))
		fromPod := nft.Join(failsOver, nft.In(nft.Source, state.PodPrefix(c.Range, c.Number)))
		toIngressPort := nft.Join(failsOver, nft.NotIn(nft.Destination, c.Range))
		tunnel := nft.LeadTo(netip.AddrPortFrom(edge, state.DefaultGatewayPort))

		// Unlike DNS at the same address, these connections need conntrack.
		rules["arrive"] = []nft.Rule{nft.Join(toEdge, nft.Return)}
		rules["depart"] = []nft.Rule{nft.Join(toEdge, nft.Return), nft.Join(fromEdge, nft.Return)}

		rules["lead"] = []nft.Rule{
			nft.Join(fromPod, nft.KnownPair(setFailoverCallers, nft.Destination), tunnel),
			nft.Join(fromPod, nft.KnownPair(setFailoverCallers, nft.Source), tunnel),
			nft.Join(toIngressPort, nft.NotIn(nft.Source, c.Range), tunnel),
		}
		rules["lead-own"] = []nft.Rule{nft.Join(failsOver, tunnel)}
		rules["receive"] = []nft.Rule{
			nft.Join(toEdge, nft.Led, nft.Return),
			nft.Join(toEdge, nft.Reset),
		}
	}

	return rules
}

// addRegions adds the service ports that fail over. It must be called after addService and publish.
func (d *desiredState) addRegions(cfg Config, table *state.NetTable, pods []Pod) {
	r := table.Regions
	if r == nil {
		return
	}

	reachable := table.Self == 0 || cfg.isPublic(table)
	d.regions = regionRules{failover: len(r.Failovers) > 0, gateway: reachable && len(r.Exports) > 0}

	for i := range r.Failovers {
		f := &r.Failovers[i]
		s := table.Service(f.Key())
		if s == nil || s.OnDemand || len(f.Regions) == 0 {
			continue
		}

		d.addFailover(cfg, table, f.ServicePort, newHostPort(state.ServiceAddr(cfg.Range, s.Number), f.Port), pods)
		for _, to := range d.ingressAddrs(cfg, s, f) {
			d.addFailover(cfg, table, f.ServicePort, to, pods)
			d.redirected[to.port] = append(d.redirected[to.port], netip.AddrFrom4(to.ip))
		}
	}
}

// ingressAddrs returns the node's addresses at which external clients may reach the block of a failover.
func (d *desiredState) ingressAddrs(cfg Config, s *state.NetService, f *state.NetFailover) (all []hostPort) {
	if f.Callers != nil && !f.Callers.Outside {
		return nil
	}

	for _, p := range s.TCP {
		if !f.Block.ServesPort(p) {
			continue
		}
		for _, ip := range append([]netip.Addr{cfg.HostIP}, d.floatingIPs...) {
			if cfg.servesRouteAt(ip, p.Port) {
				all = append(all, newHostPort(ip, p.Port))
			}
		}
	}
	return all
}

// addFailover sends the connections for an address to another region, unless it has reachable backends. If several
// groups provide the port, a pod needs the permission of each, because the other region may choose any of them.
func (d *desiredState) addFailover(cfg Config, table *state.NetTable, port state.ServicePort, to hostPort, pods []Pod) {
	if b := d.services[to]; b.slots != nil && !b.unreachable {
		return
	}

	d.sets[setFailover] = append(d.sets[setFailover], setKey(to.bytes()))
	allow := func(from [4]byte) {
		d.sets[setFailoverCallers] = append(d.sets[setFailoverCallers], setKey(append(from[:], to.bytes()...)))
	}

	var policies []func(Pod) bool
	for _, f := range table.Regions.FailoversOf(port.Key()) {
		if allows := failoverPolicy(cfg, table, &f); f.Port == port.Port && allows != nil {
			policies = append(policies, allows)
		}
	}
	if len(policies) == 0 {
		allow(to.ip)
		return
	}

	for _, p := range pods {
		if !slices.ContainsFunc(policies, func(allows func(Pod) bool) bool { return !allows(p) }) {
			allow(cfg.podAddr(p.Slot).As4())
		}
	}
}

// edgeSocket is the state of the socket that accepts failover connections, as of the last sync.
type edgeSocket struct{ needed, open bool }

// changed reports whether the edge has opened or lost the socket while a service fails over.
func (s edgeSocket) changed() bool { return s.needed && s.open != edgeAcceptsFailovers() }

func edgeAcceptsFailovers() bool {
	edge := netip.MustParseAddr(state.ResolverAddr)
	port := hostports.Port{Number: state.DefaultGatewayPort, Protocol: state.PortTCP}
	sockets, _ := hostports.Blocking([]hostports.Port{port}, edge) // an unknown listener is not trusted
	return slices.ContainsFunc(sockets, func(s hostports.Socket) bool { return s.Addr == edge })
}

// requireEdge removes the failovers unless the edge has its socket. Their connections would otherwise reach a host
// process that has taken the port on all addresses. n.mu must be held.
func (n *Network) requireEdge(d *desiredState) {
	needed := len(d.sets[setFailover]) > 0
	if n.failover = (edgeSocket{needed, needed && edgeAcceptsFailovers()}); !n.failover.open {
		delete(d.sets, setFailover)
	}
}

// failoverPolicy returns a function that reports whether the group of a failover accepts a local pod, or nil if it
// accepts all. It corresponds to addNetworkPolicy, closeProjects and isolate.
func failoverPolicy(cfg Config, table *state.NetTable, f *state.NetFailover) func(Pod) bool {
	if f.Callers != nil {
		callers := callerPods(table, f.Callers)
		return func(p Pod) bool { return slices.Contains(callers, state.NetPod{Node: cfg.Number, Slot: p.Slot}) }
	}

	if g := table.Isolation.Group(state.JobKey{Namespace: f.Namespace, ID: f.JobID}, f.Group); g != nil && g.Closed {
		return func(p Pod) bool {
			own := p.netGroup(table.Isolation)
			isGuest := slices.Contains(g.Guests, state.NetPod{Node: cfg.Number, Slot: p.Slot})
			return isGuest || (own != nil && g.SharesNetwork(own))
		}
	}

	if table.Isolation != nil {
		if _, isolated := table.Isolation.Pods[f.Namespace]; isolated {
			return func(p Pod) bool { return p.Namespace == f.Namespace }
		}
	}
	return nil
}

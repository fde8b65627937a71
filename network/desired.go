package network

import (
	"net/netip"
	"slices"

	"github.com/drover-io/drover/network/portholder"
	"github.com/drover-io/drover/state"
)

// desiredState describes how the kernel should handle new connections. A published port is treated as a service at the
// node's address.
type desiredState struct {
	services    map[hostPort]backends // by the address that clients connect to
	sets        map[string][]setKey
	floatingIPs []netip.Addr            // the floating IPs of the site
	redirected  map[uint16][]netip.Addr // the node's addresses, by the port that is redirected on them
	regions     regionRules
	namespaces  int // how many of namespaceSet are in use

	translations map[translationKey]hostPort // the elements of the maps among sets
}

// backends lists the endpoints of a service address. Each slot gets an equal share of the connections.
type backends struct {
	slots  []hostPort
	sticky bool // the slot is chosen by the client's address instead of randomly

	unreachable bool // all are behind dead paths, so another region takes precedence

	// regular holds the slots that apply while no endpoint is silent, if they differ. UDP flows stay with those,
	// because only TCP is probed.
	regular []hostPort
}

// hostPort is an IPv4 address and a port. It is compact because there may be a hundred thousand of them.
type hostPort struct {
	ip   [4]byte
	port uint16
}

func newHostPort(ip netip.Addr, port int) hostPort { return hostPort{ip.Unmap().As4(), uint16(port)} }

func (h hostPort) String() string { return netip.AddrPortFrom(netip.AddrFrom4(h.ip), h.port).String() }

// computeDesired returns the desired state for the given table and local pods.
func computeDesired(cfg Config, table *state.NetTable, pods []Pod) desiredState {
	d := desiredState{services: make(map[hostPort]backends, len(table.Services)+2*len(pods)),
		sets:       map[string][]setKey{},
		redirected: map[uint16][]netip.Addr{}, translations: map[translationKey]hostPort{}}
	hosts := make(map[int]netip.Addr, len(table.Nodes))
	for _, n := range table.Nodes {
		hosts[n.Number] = table.Addr(n.Number, 0)
		if n.Holds.IsValid() && !table.Remote(n.Number) {
			d.floatingIPs = append(d.floatingIPs, n.Holds)
		}
		if n.Number != cfg.Number && cfg.plaintextWith(table, &n) {
			d.add(setNodes, n.HostIP)
		}
	}
	for _, s := range table.Services {
		d.addService(cfg, table, s, hosts)
		d.addReplicas(cfg, table, &s)
	}
	for _, p := range pods {
		d.add(setPods, cfg.podAddr(p.Slot), cfg.podAddr(p.Slot))
		d.addNetworkPolicy(cfg, p, table)
		d.publish(cfg, p)
		d.addUpstreams(cfg, p, table, hosts)
	}
	d.addRegions(cfg, table, pods)
	sortSets(d.sets)
	return d
}

// addService forwards each port of a service's address, and each of its TCP ingress ports, to the matching endpoints. A
// service without a port has only a DNS name.
func (d *desiredState) addService(cfg Config, table *state.NetTable, s state.NetService, hosts map[int]netip.Addr) {
	for _, p := range s.TCP {
		declares := func(e *state.Endpoint) bool { return e.ServesPort(p) }
		if b := serviceBackends(cfg, table, &s, declares, hosts); len(b.slots) > 0 {
			d.addRelayed(cfg, b)
			for _, a := range append(cfg.withLocalhost(cfg.HostIP), d.floatingIPs...) {
				d.addRoute(cfg, a, p.Port, b)
			}
		}
	}
	var done []int
	for _, e := range s.Endpoints {
		if e.Listen == 0 || slices.Contains(done, e.Listen) {
			continue
		}
		done = append(done, e.Listen)
		samePort := func(o *state.Endpoint) bool { return o.Listen == e.Listen }
		if b := serviceBackends(cfg, table, &s, samePort, hosts); len(b.slots) > 0 {
			d.services[newHostPort(state.ServiceAddr(cfg.Range, s.Number), e.Listen)] = b
		}
	}
}

// serviceBackends returns the backends for the selected endpoints of a service. It omits the silent ones, unless that
// leaves none.
func serviceBackends(
	cfg Config, t *state.NetTable, s *state.NetService, selects func(*state.Endpoint) bool, hosts map[int]netip.Addr,
) backends {
	regular := nearestBackends(cfg, t, s, selects, hosts)
	if len(cfg.silent) > 0 {
		responds := func(e *state.Endpoint) bool {
			return selects(e) && !t.Avoids(*e) && !cfg.silent[endpointAddr(t, *e)]
		}
		if b := nearestBackends(cfg, t, s, responds, hosts); len(b.slots) > 0 {
			if !slices.Equal(b.slots, regular.slots) {
				b.regular = regular.slots
			}
			return b
		}
	}
	return regular
}

func nearestBackends(
	cfg Config, t *state.NetTable, s *state.NetService, selects func(*state.Endpoint) bool, hosts map[int]netip.Addr,
) backends {
	endpoints := make([]hostPort, 0, len(s.Endpoints))
	weights := make([]int, 0, len(s.Endpoints))
	weighted := false
	reachable := t.Nearest(s, selects)
	for i := range reachable {
		e := &reachable[i]
		ip := hosts[e.Node]
		if e.Slot != 0 {
			ip = state.PodAddr(cfg.Range, e.Node, e.Slot)
		}
		if selects(e) && ip.IsValid() {
			endpoints = append(endpoints, newHostPort(ip, e.Port))
			weights = append(weights, max(1, e.Weight))
			weighted = weighted || e.Weight > 1
		}
	}
	if weighted {
		endpoints = weightedSlots(endpoints, shares(weights))
	}

	b := backends{slots: endpoints, unreachable: !t.Reaches(reachable, selects)}
	if s.Sticky && len(endpoints) > 1 {
		b.slots, b.sticky = stickySlots(endpoints), true
	}
	return b
}

// publish forwards a pod's published ports to the pod, overriding any other use of them. For other sites, those on the
// node's address are also published on its address in the pod network.
func (d *desiredState) publish(cfg Config, p Pod) {
	named := map[portholder.Endpoint]bool{}
	for _, port := range p.Ports {
		for _, protocol := range protocolsOf(port) {
			named[endpoint(protocol, cfg.publishedAt(port), port.HostPort)] = true
		}
	}

	for _, port := range p.Ports {
		own, to := cfg.publishedAt(port), newHostPort(cfg.podAddr(p.Slot), port.To)
		for _, ip := range cfg.addressesOf(p, port) {
			protocols := slices.DeleteFunc(protocolsOf(port), func(protocol string) bool {
				e := endpoint(protocol, ip, port.HostPort)
				return cfg.ports.denied[e] != 0 || (ip != own && named[e]) // another port of the pod has the address
			})
			d.publishAt(protocols, ip, port.HostPort, to)
		}
		if cfg.policy.sites && own == cfg.HostIP {
			d.forward(port.Protocol, newHostPort(cfg.podAddr(0), port.HostPort), to)
		}
	}
}

// publishAt forwards a port at one of the node's addresses for the given protocols.
func (d *desiredState) publishAt(protocols []string, ip netip.Addr, port int, to hostPort) {
	if len(protocols) == 0 {
		return
	}

	from, protocol := newHostPort(ip, port), protocols[0]
	if len(protocols) > 1 {
		protocol = ""
		if i := slices.Index(d.sets[setTCPOnly], setKey(from.bytes())); i >= 0 { // it replaces a TCP route
			d.sets[setTCPOnly] = slices.Delete(d.sets[setTCPOnly], i, i+1)
		}
	}
	d.redirected[from.port] = append(d.redirected[from.port], ip)
	d.forward(protocol, from, to)
}

// publishedAt returns the node's address at which a port is published.
func (c Config) publishedAt(port state.AllocPort) netip.Addr {
	ip, err := netip.ParseAddr(port.HostIP)
	if err != nil || !ip.Unmap().Is4() {
		return c.HostIP
	}
	return ip.Unmap()
}

// addRoute forwards the port of a TCP route at one of the node's addresses, unless something else has it there.
func (d *desiredState) addRoute(cfg Config, ip netip.Addr, port int, to backends) {
	if !cfg.servesRouteAt(ip, port) {
		return
	}

	from := newHostPort(ip, port)
	d.services[from] = to
	d.sets[setTCPOnly] = append(d.sets[setTCPOnly], setKey(from.bytes()))
	d.redirected[from.port] = append(d.redirected[from.port], ip)
}

package network

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/network/portholder"
	"github.com/drover-io/drover/state"
)

// replacementGrace is how long a job's static port is held after its allocation has ended, unless the job is stopped.
// It covers the time until the table reports a vacancy, and that between the end of one and the arrival of the new
// allocation.
const replacementGrace = 15 * time.Second

var localhost = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// portPolicy determines at which addresses the node forwards its published ports and those of TCP routes.
type portPolicy struct {
	addrs  []netip.Addr // of the machine, while a port is published on all of them
	closed map[int]bool // the ports that accept only the cluster
	// yielded has the ports of TCP routes and of ended allocations that the agent or a task needs on the host network.
	yielded map[int]bool
	denied  map[portholder.Endpoint]portholder.Denial
}

// heldPorts is the state of the node's ports as of the last sync. It is guarded by Network.mu.
type heldPorts struct {
	policy    portPolicy
	unused    []int // the ports of TCP routes and of ended allocations
	busy      []string
	ended     map[int]endedPort
	checkedAt *observed // when the machine's addresses were last compared
}

// endedPort is a port whose allocation has ended recently.
type endedPort struct {
	job   state.JobKey
	until time.Time // zero while the node waits for a replacement
}

func (e endedPort) hasExpired(now time.Time) bool { return !e.until.IsZero() && now.After(e.until) }

// addressesOf returns the addresses at which a pod's port is published, starting with its own. A port on the node's
// address is also published on its loopback, where users tend to test it.
func (c Config) addressesOf(p Pod, port state.AllocPort) []netip.Addr {
	addrs := c.withLocalhost(c.publishedAt(port))
	if c.isOnAllAddresses(p, port) {
		for _, ip := range c.ports.addrs {
			if ip != addrs[0] {
				addrs = append(addrs, ip)
			}
		}
	}
	return addrs
}

// isOnAllAddresses is false for a closed port, since nodes use only the main address.
func (c Config) isOnAllAddresses(p Pod, port state.AllocPort) bool {
	return p.AllAddresses[port.Label] && !c.ports.closed[port.HostPort] && !c.Bound
}

func (c Config) withLocalhost(ip netip.Addr) []netip.Addr {
	if ip == c.HostIP && ip != localhost {
		return []netip.Addr{ip, localhost}
	}
	return []netip.Addr{ip}
}

// routeAddresses returns the addresses at which the node serves TCP routes.
func (c Config) routeAddresses(table *state.NetTable) []netip.Addr {
	addrs := c.withLocalhost(c.HostIP)
	for _, n := range table.Nodes {
		if n.Holds.IsValid() && !table.Remote(n.Number) {
			addrs = append(addrs, n.Holds)
		}
	}
	return addrs
}

// servesRouteAt reports whether the node may forward the port of a TCP route at an address.
func (c Config) servesRouteAt(ip netip.Addr, port int) bool {
	return !c.ports.yielded[port] && c.ports.denied[endpoint(state.PortTCP, ip, port)] == 0
}

func endpoint(protocol string, ip netip.Addr, port int) portholder.Endpoint {
	return portholder.Endpoint{Port: hostports.Port{Number: port, Protocol: protocol}, Addr: ip}
}

func protocolsOf(port state.AllocPort) []string {
	if port.Protocol == "" {
		return []string{state.PortTCP, state.PortUDP}
	}
	return []string{port.Protocol}
}

// portClaims collects the ports that the node wants to forward.
type portClaims struct {
	all map[hostports.Port]portholder.Claim
	// essential has the endpoints without which a port counts as not served.
	essential map[portholder.Endpoint]bool
}

func (c portClaims) add(port hostports.Port, addrs []netip.Addr, all bool) {
	claim := c.all[port]
	claim.Addrs = append(claim.Addrs, addrs...)
	claim.All = claim.All || (all && port.Number != dnsPort) // the node's DNS server needs its own address
	c.all[port], c.essential[portholder.Endpoint{Port: port, Addr: addrs[0]}] = claim, true
}

// holdPorts binds the ports that the node is about to forward, and returns where it may do so. n.mu must be held.
func (n *Network) holdPorts(pods []Pod) (portPolicy, error) {
	cfg := n.cfg
	cfg.ports.closed = map[int]bool{}
	for _, port := range n.closed {
		cfg.ports.closed[port.HostPort] = true
	}
	if slices.ContainsFunc(pods, func(p Pod) bool { return len(p.AllAddresses) > 0 }) {
		var err error
		if cfg.ports.addrs, err = n.publicAddrs(); err != nil {
			return portPolicy{}, err
		}
	}

	claims := portClaims{map[hostports.Port]portholder.Claim{}, map[portholder.Endpoint]bool{}}
	for _, p := range pods {
		for _, port := range p.Ports {
			for _, protocol := range protocolsOf(port) {
				claims.add(hostports.Port{Number: port.HostPort, Protocol: protocol}, cfg.addressesOf(p, port),
					cfg.isOnAllAddresses(p, port))
			}
		}
	}

	routes, retained := RoutePorts(n.table), n.retainedPorts(time.Now())
	n.held.unused = slices.AppendSeq(slices.Clone(routes), maps.Keys(retained))
	cfg.ports.yielded = n.yieldedPorts()
	maps.DeleteFunc(retained, func(port int, _ bool) bool { return cfg.ports.yielded[port] })

	var busy []string
	for _, number := range routes {
		port := hostports.Port{Number: number, Protocol: state.PortTCP}
		if cfg.ports.yielded[number] {
			busy = append(busy, port.String())
		} else {
			claims.add(port, cfg.routeAddresses(n.table), false)
		}
	}

	if cfg.Holder != nil {
		cfg.ports.denied = cfg.Holder.Hold(claims.all, retained)
	}
	n.held.policy = cfg.ports
	n.setBusy(append(busy, claims.busy(cfg.ports.denied)...))
	return cfg.ports, nil
}

// busy returns the ports to report. A program that had a port first on another address is no problem.
func (c portClaims) busy(denied map[portholder.Endpoint]portholder.Denial) (ports []string) {
	for e, reason := range denied {
		if c.essential[e] || reason == portholder.Occupied {
			ports = append(ports, e.Port.String())
		}
	}
	return ports
}

func (n *Network) setBusy(ports []string) {
	slices.Sort(ports)
	ports = slices.Compact(ports)
	if !slices.Equal(ports, n.held.busy) && n.cfg.Busy != nil {
		n.cfg.Busy()
	}
	n.held.busy = ports
}

// RoutePorts returns the ports of all TCP routes, with or without endpoints.
func RoutePorts(table *state.NetTable) (ports []int) {
	for i := range table.Services {
		for _, p := range table.Services[i].TCP {
			ports = append(ports, p.Port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// publicAddrs returns the machine's IPv4 addresses, except for those of the loopback and of Drover itself.
func (n *Network) publicAddrs() ([]netip.Addr, error) {
	addrs, err := n.ownAddrs()
	addrs = slices.DeleteFunc(addrs, func(ip netip.Addr) bool {
		return ip.IsLoopback() || n.cfg.Range.Contains(ip) || ip.String() == state.ResolverAddr
	})
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs), err
}

// noteEnded starts the replacementGrace of a pod's ports. n.mu must be held.
func (n *Network) noteEnded(p Pod) {
	for _, port := range p.Ports {
		n.held.ended[port.HostPort] = endedPort{p.job(), time.Now().Add(replacementGrace)}
	}
}

// retainedPorts returns the ports that stay held for the next allocation of their job. n.mu must be held.
func (n *Network) retainedPorts(now time.Time) map[int]bool {
	ended, retained := map[int]endedPort{}, map[int]bool{}
	for _, x := range cmp.Or(n.table.Isolation, &state.NetIsolation{}).StaticPorts {
		vacant := slices.Contains(x.Vacant, n.cfg.Number)
		for _, port := range x.Ports {
			e := n.held.ended[port]
			switch {
			case vacant:
				e = endedPort{job: x.Job}
			case e.job != x.Job || e.hasExpired(now):
				continue
			case e.until.IsZero(): // the replacement has been placed, perhaps on this node
				e.until = now.Add(replacementGrace)
			}
			ended[port], retained[port] = e, true
		}
	}

	n.held.ended = ended
	return retained
}

// yieldedPorts returns portPolicy.yielded. n.mu must be held.
func (n *Network) yieldedPorts() map[int]bool {
	if len(n.held.unused) == 0 {
		return nil
	}

	needed := slices.Clone(n.cfg.AgentPorts) // even before the agent listens on them
	if n.cfg.HostNetworkPorts != nil {
		needed = append(needed, n.cfg.HostNetworkPorts()...)
	}
	slices.Sort(needed)

	yielded := map[int]bool{}
	for _, port := range n.held.unused {
		if _, found := slices.BinarySearch(needed, port); found {
			yielded[port] = true
		}
	}
	return yielded
}

// heldPortsChanged reports whether the next sync would hold or forward other ports. n.mu must be held.
func (n *Network) heldPortsChanged() bool {
	for _, e := range n.held.ended {
		if e.hasExpired(time.Now()) {
			return true
		}
	}

	gotPort := n.cfg.Holder != nil && n.cfg.Holder.Retry()
	return gotPort || !maps.Equal(n.held.policy.yielded, n.yieldedPorts())
}

// addressesChanged reports whether the machine has gained or lost an address that ports are published on. It reads them
// once for each observation. n.mu must be held.
func (n *Network) addressesChanged(o *observed) bool {
	if len(n.held.policy.addrs) == 0 || o == n.held.checkedAt {
		return false
	}

	n.held.checkedAt = o
	addrs, err := n.publicAddrs()
	return err != nil || !slices.Equal(addrs, n.held.policy.addrs)
}

func (n *Network) holderFault() string {
	if n.cfg.Holder == nil {
		return ""
	}
	return n.cfg.Holder.Fault()
}

// SettlePorts applies the current result of Config.HostNetworkPorts, and takes the ports that have become free, before
// it returns.
func (n *Network) SettlePorts() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.heldPortsChanged() {
		return nil
	}
	return n.sync()
}

// ApplyReservations takes the ports whose reservation has ended, and releases those that have got one.
func (n *Network) ApplyReservations() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.sync()
}

// BusyPorts returns the ingress ports and published ports that are not redirected because a host process listens on
// them or has reserved them, such as "22/tcp".
func (n *Network) BusyPorts() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.held.busy
}

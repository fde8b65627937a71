package network

import (
	"net/netip"
	"slices"

	"github.com/drover-io/drover/state"
)

// wanted is what the kernel is to do with new connections. A published port is a service whose address is the node's
// own.
type wanted struct {
	services map[hostPort]balance // by where callers connect to
	sets     map[string][]member
	shared   []netip.Addr            // that one of the nodes holds
	opened   map[uint16][]netip.Addr // addresses of the node, by the ports that are redirected there
}

// balance says who answers: each slot gets as many connections as any other.
type balance struct {
	slots  []hostPort
	sticky bool // the client's address decides on the slot, not chance
}

// hostPort is an address and a port. It is small, as there may be a hundred thousand.
type hostPort struct {
	ip   [4]byte
	port uint16
}

func at(ip netip.Addr, port int) hostPort { return hostPort{ip.Unmap().As4(), uint16(port)} }

func (h hostPort) String() string { return netip.AddrPortFrom(netip.AddrFrom4(h.ip), h.port).String() }

// want says what follows from what the servers know and from the pods of this node.
func want(cfg Config, table *state.NetTable, pods []Pod) wanted {
	w := wanted{services: make(map[hostPort]balance, len(table.Services)+2*len(pods)), sets: map[string][]member{},
		opened: map[uint16][]netip.Addr{}}
	hosts := make(map[int]netip.Addr, len(table.Nodes))
	for _, n := range table.Nodes {
		hosts[n.Number] = n.HostIP
		if n.Holds.IsValid() {
			w.shared = append(w.shared, n.Holds)
		}
		if n.Number != cfg.Number && cfg.plaintextWith(table, &n) {
			w.add(setNodes, n.HostIP)
		}
	}
	for _, s := range table.Services {
		w.serve(cfg, s, hosts)
	}
	for _, p := range pods {
		w.add(setPods, cfg.podAddr(p.Slot), cfg.podAddr(p.Slot))
		w.guard(cfg, p, table)
		w.publish(cfg, p)
		w.upstreams(cfg, p, table, hosts)
	}
	order(w.sets)
	return w
}

// serve leads each port of a service's address to the endpoints that listen there. A service without a port has a name
// only.
func (w *wanted) serve(cfg Config, s state.NetService, hosts map[int]netip.Addr) {
	for _, p := range s.TCP {
		if b := behind(cfg, &s, p.Listen, hosts); len(b.slots) > 0 {
			w.open(cfg, cfg.HostIP, p.Port, b)
			for _, a := range w.shared {
				w.open(cfg, a, p.Port, b)
			}
		}
	}
	var done []int
	for _, e := range s.Endpoints {
		if e.Listen == 0 || slices.Contains(done, e.Listen) {
			continue
		}
		done = append(done, e.Listen)
		if b := behind(cfg, &s, e.Listen, hosts); len(b.slots) > 0 {
			w.services[at(state.ServiceAddr(cfg.Range, s.Number), e.Listen)] = b
		}
	}
}

// anyPort is that of each endpoint.
const anyPort = 0

// behind is who answers at a port of a service.
func behind(cfg Config, s *state.NetService, port int, hosts map[int]netip.Addr) balance {
	of := make([]hostPort, 0, len(s.Endpoints))
	weights := make([]int, 0, len(s.Endpoints))
	weighted := false
	for _, e := range s.Endpoints {
		ip := hosts[e.Node]
		if e.Slot != 0 {
			ip = state.PodAddr(cfg.Range, e.Node, e.Slot)
		}
		if (e.Listen == port || port == anyPort && e.Port != 0) && ip.IsValid() {
			of = append(of, at(ip, e.Port))
			weights = append(weights, max(1, e.Weight))
			weighted = weighted || e.Weight > 1
		}
	}
	if weighted {
		of = spread(of, shares(weights))
	}
	if s.Sticky && len(of) > 1 {
		return balance{slots: stick(of), sticky: true}
	}
	return balance{slots: of}
}

// publish leads the ports that a pod has on the node's addresses to the pod, whoever else wants them. Those of the
// node's own address answer on its loopback too, where people try them.
func (w *wanted) publish(cfg Config, p Pod) {
	for _, port := range p.Ports {
		ip, err := netip.ParseAddr(port.HostIP)
		if err != nil || !ip.Unmap().Is4() {
			ip = cfg.HostIP
		}
		w.open(cfg, ip, port.HostPort, balance{slots: []hostPort{at(cfg.podAddr(p.Slot), port.To)}})
	}
}

// open leads a port of the node on.
func (w *wanted) open(cfg Config, ip netip.Addr, port int, to balance) {
	addrs := []netip.Addr{ip.Unmap()}
	if ip == cfg.HostIP {
		addrs = append(addrs, netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	}
	for _, a := range addrs {
		w.services[at(a, port)] = to
	}
	w.opened[uint16(port)] = append(w.opened[uint16(port)], addrs...)
}

// mostSlots bounds what weights may cost: beyond it they are rounded.
const mostSlots = 1024

// shares are the smallest whole numbers in the proportion of weights.
func shares(weights []int) []int {
	divisor, sum := 0, 0
	for _, w := range weights {
		sum += w
		for a, b := w, divisor; ; a, b = b, a%b {
			if b == 0 {
				divisor = a
				break
			}
		}
	}
	most := max(mostSlots, len(weights))
	out := make([]int, len(weights))
	for i, w := range weights {
		out[i] = w / divisor
		if sum/divisor > most {
			out[i] = max(1, (w*most+sum/2)/sum)
		}
	}
	return out
}

// spread gives each endpoint its share of slots.
func spread(of []hostPort, shares []int) []hostPort {
	out := make([]hostPort, 0, len(of))
	for i, e := range of {
		for range shares[i] {
			out = append(out, e)
		}
	}
	return out
}

// stick gives slots to endpoints so that every node comes to the same result, and one endpoint more or less moves only
// the clients that it gets or had: each slot belongs to the endpoint that draws highest for it. There are ten times as
// many slots as endpoints, so that everybody gets some; only where their number grows tenfold do all clients move.
func stick(of []hostPort) []hostPort {
	n := 240
	for n < 10*len(of) {
		n *= 10
	}
	out := make([]hostPort, n)
	draws := make([]uint64, len(of))
	for i, e := range of {
		copies := 0 // of an endpoint with weight: it draws once for each
		for ; copies < i && of[i-copies-1] == e; copies++ {
		}
		ip := e.ip
		draws[i] = mix(uint64(ip[0])<<56 | uint64(ip[1])<<48 | uint64(ip[2])<<40 | uint64(ip[3])<<32 |
			uint64(e.port)<<16 | uint64(copies))
	}
	for slot := range out {
		best := uint64(0)
		for i, draw := range draws {
			if d := mix(draw + uint64(slot)); d >= best {
				best, out[slot] = d, of[i]
			}
		}
	}
	return out
}

// mix makes numbers that look like chance of numbers that do not (splitmix64).
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// after puts the slots of b into the order that costs the kernel least: who is in have stays in place.
func (b balance) after(have []hostPort) []hostPort {
	if b.sticky {
		return b.slots
	}
	left := make(map[hostPort]int, len(b.slots))
	for _, e := range b.slots {
		left[e]++
	}
	out := make([]hostPort, len(b.slots))
	var free []int
	for i := range out {
		if i < len(have) && left[have[i]] > 0 {
			left[have[i]]--
			out[i] = have[i]
		} else {
			free = append(free, i)
		}
	}
	for _, e := range b.slots {
		if left[e] > 0 {
			left[e]--
			out[free[0]], free = e, free[1:]
		}
	}
	return out
}

package simnet

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Proto is a set of protocols that a fault affects.
type Proto uint8

// Protocols and common sets of them.
const (
	TCP           Proto = 1 << iota // connections made by Host.Dial and Host.Listen
	GossipPackets                   // memberlist's UDP
	GossipStreams                   // memberlist's TCP
	Gossip        = GossipPackets | GossipStreams
	All           = TCP | Gossip
)

// Manner is a failure mode: it specifies how a killed host appears to its peers.
type Manner int

// Failure modes for Kill.
const (
	Refuse Manner = iota // the process died, and the kernel responds with resets
	Silent               // the host is powered off or disconnected
)

// Options configures a network. Zero values select the defaults.
type Options struct {
	Seed       uint64        // seed for latency and packet loss
	MinLatency time.Duration // one way; default 200 µs; negative means no latency
	MaxLatency time.Duration // one way; default 1 ms
}

// Net is a simulated network. It is safe for concurrent use.
type Net struct {
	min, max time.Duration

	mu          sync.Mutex
	rng         *rand.Rand
	hosts       map[netip.Addr]*Host
	changed     chan struct{} // closed and replaced whenever a fault is added or removed
	cuts        map[[2]*Host]Proto
	blocked     map[portPath]bool
	isolated    map[*Host]Proto
	groups      map[*Host]int // partition group of each host; unlisted hosts are in group 0
	partitioned Proto         // protocols that the partition affects
	loss        float64
	conns       map[*pair]struct{}
	closed      bool
	packets     map[*memberlist.Packet]*time.Timer // packets in flight
}

// New returns a network without hosts or faults.
func New(o Options) *Net {
	if o.MinLatency == 0 {
		o.MinLatency = 200 * time.Microsecond
	}
	if o.MaxLatency == 0 {
		o.MaxLatency = time.Millisecond
	}
	n := &Net{
		min: max(o.MinLatency, 0), max: max(o.MaxLatency, 0), rng: rand.New(rand.NewPCG(o.Seed, 0x64726f766572)),
		hosts: map[netip.Addr]*Host{}, changed: make(chan struct{}), conns: map[*pair]struct{}{},
		packets: map[*memberlist.Packet]*time.Timer{},
	}
	n.clear()
	return n
}

// Host returns the host with the given IP address, creating it if necessary. It panics if ip is invalid.
func (n *Net) Host(ip string) *Host {
	addr := netip.MustParseAddr(ip)
	n.mu.Lock()
	defer n.mu.Unlock()
	h, ok := n.hosts[addr]
	if !ok {
		h = &Host{net: n, ip: addr, listeners: map[uint16]*listener{}, gossip: map[uint16]*transport{},
			nextPort: firstPort}
		n.hosts[addr] = h
	}
	return h
}

// Close resets every connection and closes every listener and transport, which unblocks all network operations.
func (n *Net) Close() {
	n.mu.Lock()
	n.closed = true
	for _, t := range n.packets {
		t.Stop()
	}
	clear(n.packets)
	var hosts []*Host
	for _, h := range n.hosts {
		hosts = append(hosts, h)
	}
	n.mu.Unlock()
	for _, h := range hosts {
		h.down(Refuse)
	}
}

// CutOneWay blocks traffic in one direction between two hosts.
func (n *Net) CutOneWay(from, to *Host, protos ...Proto) {
	n.change(func() { n.cuts[[2]*Host{from, to}] |= union(protos) })
}

// Cut blocks both directions between two hosts.
func (n *Net) Cut(a, b *Host, protos ...Proto) {
	n.change(func() {
		n.cuts[[2]*Host{a, b}] |= union(protos)
		n.cuts[[2]*Host{b, a}] |= union(protos)
	})
}

// Mend undoes Cut between two hosts. Other faults remain in effect.
func (n *Net) Mend(a, b *Host) {
	n.change(func() {
		delete(n.cuts, [2]*Host{a, b})
		delete(n.cuts, [2]*Host{b, a})
	})
}

// portPath is the path from one host to a port of another.
type portPath struct {
	from, to *Host
	port     int
}

// BlockPort drops the packets and stalls the connections from one host to a port of another, until Heal is called.
func (n *Net) BlockPort(from, to *Host, port int) {
	n.change(func() { n.blocked[portPath{from, to, port}] = true })
}

// Isolate blocks everything between a host and all others.
func (n *Net) Isolate(h *Host, protos ...Proto) {
	n.change(func() { n.isolated[h] |= union(protos) })
}

// Partition restricts hosts to communicating within their group. Unlisted hosts form an additional group. It replaces
// any earlier partition.
func (n *Net) Partition(groups ...[]*Host) { n.PartitionProto(All, groups...) }

// PartitionProto is like Partition but affects only the given protocols.
func (n *Net) PartitionProto(p Proto, groups ...[]*Host) {
	n.change(func() {
		n.groups, n.partitioned = map[*Host]int{}, p
		for i, g := range groups {
			for _, h := range g {
				n.groups[h] = i + 1
			}
		}
	})
}

// Heal removes all cuts, isolation, partitions and packet loss. It does not affect killed or frozen hosts.
func (n *Net) Heal() { n.change(n.clear) }

func (n *Net) clear() {
	n.cuts = map[[2]*Host]Proto{}
	n.blocked = map[portPath]bool{}
	n.isolated = map[*Host]Proto{}
	n.groups = map[*Host]int{}
	n.partitioned = 0
	n.loss = 0
}

// SetLoss sets the fraction of gossip packets that are dropped, between 0 and 1.
func (n *Net) SetLoss(fraction float64) {
	n.change(func() { n.loss = fraction })
}

// Kill takes a host down and closes its listeners, transports and connections. m determines what its peers observe.
func (n *Net) Kill(h *Host, m Manner) { h.down(m) }

// Restart brings a killed host back up, so that it can listen and dial again. Its remaining old connections are reset.
func (n *Net) Restart(h *Host) {
	var stale []*pair
	n.change(func() {
		h.state, h.frozen = up, false
		for p := range n.conns {
			if p.lost && (p.ends[0].host == h || p.ends[1].host == h) {
				stale = append(stale, p)
			}
		}
	})
	for _, p := range stale {
		p.setLost(false)
		p.reset()
	}
}

// Freeze pauses a host as SIGSTOP would: its kernel accepts connections and data, but nothing responds.
func (n *Net) Freeze(h *Host) { n.change(func() { h.frozen = true }) }

// Thaw resumes a frozen host.
func (n *Net) Thaw(h *Host) { n.change(func() { h.frozen = false }) }

// change calls f to modify the faults, and wakes all goroutines that are waiting for the network.
func (n *Net) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	close(n.changed)
	n.changed = make(chan struct{})
}

// watch returns a channel that is closed at the next change of the faults.
func (n *Net) watch() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.changed
}

// reachable reports whether protocol p can travel from one host to the other. Callers hold mu.
func (n *Net) reachable(from, to *Host, p Proto) bool {
	switch {
	case from == to:
		return true
	case n.cuts[[2]*Host{from, to}]&p != 0, (n.isolated[from]|n.isolated[to])&p != 0:
		return false
	}
	return n.partitioned&p == 0 || n.groups[from] == n.groups[to]
}

// delay returns a random one-way latency. Callers hold mu.
func (n *Net) delay() time.Duration {
	if n.max <= n.min {
		return n.min
	}
	return n.min + time.Duration(n.rng.Int64N(int64(n.max-n.min)))
}

func union(protos []Proto) Proto {
	if len(protos) == 0 {
		return All
	}
	var p Proto
	for _, q := range protos {
		p |= q
	}
	return p
}

// opError wraps err as package net would.
func opError(op string, local, remote net.Addr, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: local, Addr: remote, Err: err}
}

// parse parses host:port. An empty, unspecified or loopback host is replaced by the address of h.
func (h *Host) parse(addr string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if host == "" || host == "localhost" {
		host = h.ip.String()
	}
	ap, err := netip.ParseAddrPort(net.JoinHostPort(host, port))
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("address %s: need an IP and a port in the simulated network", addr)
	}
	if ip := ap.Addr(); ip.IsUnspecified() || ip.IsLoopback() {
		ap = netip.AddrPortFrom(h.ip, ap.Port())
	}
	return ap, nil
}

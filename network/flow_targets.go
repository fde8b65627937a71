package network

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/netview"
)

// verdict is what to do about an open connection.
type verdict int

const (
	leaveAlone verdict = iota
	// verify lets the endpoint's machine reset the connection if it no longer has it, as after a reboot.
	verify
	// resetIfGone resets the connection unless its address still responds.
	resetIfGone
	resetNow
)

// targets relates the addresses to which connections lead to the endpoints of one table.
type targets struct {
	table  *state.NetTable
	self   int
	at     time.Time // of the sweep
	cached bool      // the table may be older than the connections
	loss   netview.Loss
	hosts  map[netip.Addr]int // the numbers of this site's nodes
	boots  map[int]uint32     // Endpoint.Boot by node
	listed map[netip.AddrPort]*state.Endpoint
	// former holds the endpoints of earlier tables that still have connections. Nothing else tells a direct connection
	// to a lost allocation from one to another program on its node.
	former map[netip.AddrPort]formerEndpoint
}

// formerEndpoint is an endpoint that has left its service.
type formerEndpoint struct {
	state.Endpoint
	mayDrain  bool      // it was listed while its node was ImpairedDown, so that only its pods were down
	leftEarly bool      // it was unlisted while its node was connected, so no failure of the node has replaced it
	lostAt    time.Time // zero unless it is lost
}

func newFormerEndpoint(listedIn *state.NetTable, e *state.Endpoint) formerEndpoint {
	return formerEndpoint{Endpoint: *e, mayDrain: e.Slot == 0 && listedIn.Impaired[e.Node] == state.ImpairedDown}
}

func endpointAddr(t *state.NetTable, e state.Endpoint) netip.AddrPort {
	return netip.AddrPortFrom(t.Addr(e.Node, e.Slot), uint16(e.Port))
}

func newTargets(t *state.NetTable, self int) *targets {
	all := &targets{table: t, self: self, at: time.Now(), loss: netview.LossIn(t), hosts: map[netip.Addr]int{},
		listed: map[netip.AddrPort]*state.Endpoint{}, former: map[netip.AddrPort]formerEndpoint{},
		boots: map[int]uint32{}}
	for _, n := range t.Nodes {
		taken := all.hosts[n.HostIP] != 0 && t.Impaired[n.Number] != "" // by the node that has the address now
		if !t.Remote(n.Number) && !taken {
			all.hosts[n.HostIP] = n.Number
		}
	}

	for i := range t.Services {
		s := &t.Services[i]
		for k := range s.Endpoints {
			all.list(&s.Endpoints[k], s.Routes)
		}
	}
	return all
}

// list records the addresses of an endpoint: its own, its published port, and the ports that its routes name.
func (t *targets) list(e *state.Endpoint, routes []state.Route) {
	own := endpointAddr(t.table, *e)
	t.listed[own], t.boots[e.Node] = e, e.Boot
	if e.Slot > 0 && e.HostPort > 0 {
		t.listed[endpointAddr(t.table, state.Endpoint{Node: e.Node, Port: e.HostPort})] = e
	}

	for i := range routes {
		if r := &routes[i]; r.Port > 0 && e.Serves(r) {
			t.listed[netip.AddrPortFrom(own.Addr(), uint16(r.Port))] = e
		}
	}
}

// addFormer records the endpoints of a table that will not be swept.
func (t *targets) addFormer(skipped *state.NetTable) {
	for addr, e := range newTargets(skipped, t.self).listed {
		if t.listed[addr] == nil {
			t.former[addr] = newFormerEndpoint(skipped, e)
		}
	}
}

func (t *targets) allocAt(addr netip.AddrPort) string {
	if e := t.listed[addr]; e != nil {
		return e.AllocID
	}
	return ""
}

// resolve returns the endpoint of a connection, or false if it does not lead to an allocation. The endpoint has no
// AllocID if it is derived from the address alone.
func (t *targets) resolve(f nft.Flow, previous *targets) (state.Endpoint, bool) {
	if e := t.listed[f.Answered]; e != nil {
		return *e, true
	}

	former, known := previous.former[f.Answered]
	if listed := previous.listed[f.Answered]; listed != nil {
		former, known = newFormerEndpoint(previous.table, listed), true
	}
	if known {
		t.remember(f.Answered, former)
		return former.Endpoint, true
	}

	ip, pods := f.Answered.Addr(), t.table.Range
	e := state.Endpoint{Port: int(f.Answered.Port())}
	if pods.Contains(ip) {
		offset := int(binary.BigEndian.Uint32(ip.AsSlice()) - binary.BigEndian.Uint32(pods.Addr().AsSlice()))
		e.Node, e.Slot = offset>>state.PodBits, offset%(1<<state.PodBits)
		// Another program, such as Podman, may use a part of the range that no node has.
		viaService := f.Asked != f.Answered && pods.Contains(f.Asked.Addr())
		return e, viaService || t.table.Node(e.Node) != nil || previous.table.Node(e.Node) != nil
	}

	e.Node = t.hosts[ip]
	return e, pods.Contains(f.Asked.Addr()) && ip.String() != state.ResolverAddr // which leads to another region
}

// remember carries a former endpoint over to this table.
func (t *targets) remember(addr netip.AddrPort, e formerEndpoint) {
	tunneled := t.table.Tunnels(e.Node) && t.allocAt(endpointAddr(t.table, e.Endpoint)) == e.AllocID // still listed
	e.leftEarly = e.leftEarly || t.table.Impaired[e.Node] == "" && !tunneled
	drains := e.leftEarly && t.table.Impaired[e.Node] == state.ImpairedDisconnected
	if drains || !t.loss.Lost(e.Endpoint) {
		e.lostAt = time.Time{}
	} else if e.lostAt.IsZero() {
		e.lostAt = t.at
	}
	t.former[addr] = e
}

// judge decides about a connection, given the targets of the last sweep. missed is set if the node may have missed
// tables since then.
func (t *targets) judge(f nft.Flow, previous *targets, missed bool) verdict {
	e, found := t.resolve(f, previous)
	if !found || e.Node == t.self || len(t.table.Nodes) == 0 {
		return leaveAlone
	}

	addressIsGone := t.addressIsGone(e, f.Answered.Addr())
	balanced := f.Asked != f.Answered
	// That no service lists a pod says nothing if none ever did.
	unknown := e.AllocID == "" && !balanced && t.table.Impaired[e.Node] == state.ImpairedDisconnected
	lost := t.loss.Lost(e) && !unknown
	former, wasListed := t.former[f.Answered]
	if wasListed {
		lost = !former.lostAt.IsZero()
	}

	// A lost allocation may still run. Its direct clients are reset once, when the ingress and DNS have dropped it too.
	// Those that come back know no other address.
	dropped := former.lostAt.Add(sweepRetry)
	evict := balanced || previous.at.Before(dropped) && !t.at.Before(dropped)

	replaced := t.allocAt(f.Answered) != previous.allocAt(f.Answered)
	switch {
	case lost && evict && !addressIsGone && !t.cached && !former.mayDrain:
		return resetNow
	case lost, addressIsGone:
		return resetIfGone
	case !t.reaches(e.Node): // without a route, this node's own rules would reset it
		return leaveAlone
	case missed, replaced, t.returned(e.Node, previous):
		return verify
	default:
		return leaveAlone
	}
}

// addressIsGone reports whether a connection leads to a host address that its endpoint's node is not known to have.
func (t *targets) addressIsGone(e state.Endpoint, ip netip.Addr) bool {
	if t.table.Range.Contains(ip) {
		return false
	}
	if n := t.table.Node(e.Node); n != nil {
		return n.HostIP != ip || t.table.Remote(e.Node)
	}
	return e.AllocID == "" || t.hosts[ip] != 0 // the machine of a removed node may have joined again
}

// returned reports whether a node has rebooted since the previous targets, or was away and so may have.
func (t *targets) returned(node int, previous *targets) bool {
	recovered := t.table.Impaired[node] == "" && previous.table.Impaired[node] != ""
	return recovered || !previous.reaches(node) || t.boots[node] != previous.boots[node]
}

func (t *targets) reaches(node int) bool {
	_, dead := slices.BinarySearch(t.table.DeadPaths, node)
	return !dead && t.table.NextHop(node) != nil
}

package network

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// passTraffic lists the packets that the pass rules accept in the chains of other programs. It names links, addresses
// and ports. A packet mark would not do, because any program may set the same bits for a purpose of its own.
type passTraffic struct {
	input, output []nft.Match
	// forward has the forwarded packets that a default policy must not drop.
	forward []nft.Match
	// internal has those that explicit rules must not drop either: the ones between pods, and the replies in
	// connections that the rules have allowed.
	internal []nft.Match
}

// passTraffic returns the node's traffic. relays has its TCP ingress ports that lead to the host network of other
// nodes.
func (c Config) passTraffic(regions regionRules, relays []netip.AddrPort) passTraffic {
	const tcp, udp = unix.IPPROTO_TCP, unix.IPPROTO_UDP
	subnet, podLinks := state.PodPrefix(c.Range, c.Number), c.podLinkPrefix()+"+"
	resolver := netip.PrefixFrom(netip.MustParseAddr(state.ResolverAddr), 32)

	t := passTraffic{
		input: []nft.Match{
			{Protocol: udp, Port: overlayPort}, // the chain "receive" has dropped those of strangers
			{Protocol: udp, Port: wireguardPort},
			{Protocol: unix.IPPROTO_ICMP, From: c.Range, Led: true}, // see probePath
			{InBy: podLinks, From: subnet, Protocol: udp, Port: dnsPort},
			{InBy: podLinks, From: subnet, Protocol: tcp, Port: dnsPort},
			// The node's own DNS responses are untracked, so other programs' conntrack rules would reject them.
			{InBy: "lo", From: resolver},
		},
		output:  []nft.Match{{To: c.Range}},
		forward: []nft.Match{{From: c.Range}, {To: c.Range}},
		internal: []nft.Match{
			{From: c.Range, Reply: true},
			{To: c.Range, Reply: true},
			{From: c.Range, To: c.Range, NotLed: true},
		},
	}

	// An outside client of a published port may forge the address of a pod, but not its link.
	for _, link := range []string{podLinks, overlayLink, c.wireguardName()} {
		t.internal = append(t.internal, nft.Match{InBy: link, From: c.Range, To: c.Range})
	}

	if regions.gateway {
		t.input = append(t.input, nft.Match{Protocol: tcp, Port: state.DefaultGatewayPort})
	} else if regions.failover {
		t.input = append(t.input, nft.Match{To: resolver, Protocol: tcp, Port: state.DefaultGatewayPort})
	}

	for _, port := range relays {
		t.forward = append(t.forward, nft.Match{Protocol: tcp, Led: true, Asked: port})
		t.internal = append(t.internal, nft.Match{Protocol: tcp, Led: true, Asked: port, Reply: true})
	}
	return t
}

func (t passTraffic) equal(o passTraffic) bool {
	return slices.Equal(t.input, o.input) && slices.Equal(t.output, o.output) && slices.Equal(t.forward, o.forward) &&
		slices.Equal(t.internal, o.internal)
}

// matchesOf returns the packets for a pass rule that belongs to a base chain.
func (t passTraffic) matchesOf(p passRule, base nft.Chain) []nft.Match {
	switch {
	case base.Hook == unix.NF_INET_LOCAL_IN:
		return t.input
	case base.Hook == unix.NF_INET_LOCAL_OUT:
		return t.output
	case p.comment == internalComment:
		return t.internal
	case p.chain == base.Name:
		return t.forward
	}

	// An input chain may call the same chain, and must not accept the connections of pods to the machine.
	all := slices.Clone(t.forward)
	for i := range all {
		all[i].Forwarded = all[i].From.IsValid()
	}
	return all
}

// relays returns the node's addresses and ports that lead to an element of setRelayed, in ascending order.
func (d *desiredState) relays() (all []netip.AddrPort) {
	isRelayed := func(to hostPort) bool {
		_, found := slices.BinarySearch(d.sets[setRelayed], setKey(to.bytes()))
		return found
	}

	for port, addrs := range d.redirected {
		for _, ip := range addrs {
			if !ip.IsLoopback() && slices.ContainsFunc(d.services[newHostPort(ip, int(port))].slots, isRelayed) {
				all = append(all, netip.AddrPortFrom(ip, port))
			}
		}
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	return slices.Compact(all)
}

// Up to version 0.7.0, `drover doctor` had administrators accept these packet marks in the tables that the agent cannot
// change. Pods would lose their network without them, so a node sets them while such a rule exists, on the packets that
// no other program has marked.
const (
	passMark     = 0x1000
	internalMark = passMark | 0x800
)

func acceptsPassMark(w nft.Written) bool {
	return w.Action == nft.ActionAccept && (w.Mark == passMark || w.Mark == internalMark)
}

// markRules returns the rules that set these marks, by chain.
func (t passTraffic) markRules() map[string][]nft.Rule {
	marking := func(matches []nft.Match, mark uint32) (rules []nft.Rule) {
		for _, m := range matches {
			rules = append(rules, nft.Join(m.Rule(nft.DialectIP), nft.MarkIfUnmarked(mark)))
		}
		return rules
	}
	return map[string][]nft.Rule{
		"pass":     append(marking(t.internal, internalMark), marking(t.forward, passMark)...),
		"receive":  marking(t.input, passMark),
		"pass-own": marking(t.output, passMark),
	}
}

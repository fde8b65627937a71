package network

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// table is Drover's own part of the kernel's packet filter; `nft list table ip drover` prints it.
var table = nft.Table{Family: unix.NFPROTO_IPV4, Name: "drover"}

// passMark is on packets that must pass the rules of other programs, too.
const passMark = 0x1000

const (
	overlayPort = state.OverlayPort // where nodes take packets of each other's pods
	dnsPort     = 53                // where pods ask for names
)

// ruled is a chain with its rules.
type ruled struct {
	nft.Chain
	rules []nft.Rule
}

// sets are what the rules look things up in; want says what is in them.
func sets() []nft.Set {
	addressAndPort := nft.Type(nft.TypeAddress, nft.TypePort)
	return []nft.Set{
		nft.Slots("slots"),
		{Name: "services", KeyType: addressAndPort, KeySize: 8, ValueType: nft.Verdict, ValueSize: 16},
		{Name: setPods, KeyType: nft.Type(nft.TypeAddress, nft.TypeAddress), KeySize: 8},
		{Name: setHostTCP, KeyType: addressAndPort, KeySize: 8},
		{Name: setHostUDP, KeyType: addressAndPort, KeySize: 8},
		{Name: setNodes, KeyType: nft.TypeAddress, KeySize: 4},
		{Name: setGuarded, KeyType: nft.TypeAddress, KeySize: 4},
		{Name: setAllowed, KeyType: nft.Type(nft.TypeAddress, nft.TypeAddress), KeySize: 8},
	}
}

// chains are the fixed rules, the same for any number of services and pods. The kernel cannot change a chain's hook or
// priority: a chain that needs others needs another name.
func (c Config) chains() []ruled {
	own := state.PodPrefix(c.Range, c.Number)
	self := state.PodAddr(c.Range, c.Number, 0)
	loopback := netip.MustParsePrefix("127.0.0.0/8")
	tcp := nft.Protocol(unix.IPPROTO_TCP)
	udp := nft.Protocol(unix.IPPROTO_UDP)
	ping := nft.Join(nft.Protocol(unix.IPPROTO_ICMP), nft.In(nft.Source, c.Range))
	overlay := nft.Join(udp, nft.To(overlayPort))
	sealed := nft.Join(udp, nft.To(sealedPort))
	// Questions for names and their answers need no memory of a connection: what there is none of cannot be full.
	resolver := netip.PrefixFrom(netip.MustParseAddr(state.ResolverAddr), 32)
	ask := nft.In(nft.Destination, resolver)
	answer := nft.In(nft.Source, resolver)

	// What has an address of the range and is nobody's is routed to lo: services that nothing answers for, pods that
	// are gone. Callers hear of it at once.
	refuse := []nft.Rule{
		nft.Join(nft.OutBy("lo"), nft.In(nft.Destination, c.Range), tcp, nft.Reset),
		nft.Join(nft.OutBy("lo"), nft.In(nft.Destination, c.Range), nft.Unreachable),
	}
	lead := []nft.Rule{nft.Join(tcp, nft.NotTo(setHostTCP), nft.Ask("services")),
		nft.Join(udp, nft.NotTo(setHostUDP), nft.Ask("services"))}
	return []ruled{
		{nft.Chain{Name: "arrive", Kind: "filter", Hook: unix.NF_INET_PRE_ROUTING, Priority: -300}, append([]nft.Rule{
			// Published ports answer on the node's loopback, so the kernel takes its addresses from pods' links.
			nft.Join(nft.NotInBy("lo"), nft.In(nft.Destination, loopback), nft.Drop),
			nft.Join(overlay, nft.NoTrack),
			nft.Join(sealed, nft.NoTrack),
			nft.Join(ask, nft.NoTrack),
			nft.Join(answer, nft.NoTrack),
		}, append(c.private(), c.confineIncoming()...)...)},
		{nft.Chain{Name: "depart", Kind: "filter", Hook: unix.NF_INET_LOCAL_OUT, Priority: -300}, []nft.Rule{
			nft.Join(overlay, nft.NoTrack),
			nft.Join(sealed, nft.NoTrack),
			nft.Join(ask, nft.NoTrack),
			nft.Join(answer, nft.NoTrack),
		}},
		{nft.Chain{Name: "lead", Kind: "nat", Hook: unix.NF_INET_PRE_ROUTING, Priority: -100},
			// The kernel answers pings to the node's address in the range: see probePath.
			append([]nft.Rule{nft.Join(ping, nft.In(nft.Destination, netip.PrefixFrom(self, 32)), nft.Lead(c.HostIP))},
				lead...)},
		{nft.Chain{Name: "lead-own", Kind: "nat", Hook: unix.NF_INET_LOCAL_OUT, Priority: -100}, lead},
		{nft.Chain{Name: "refuse-own", Kind: "filter", Hook: unix.NF_INET_LOCAL_OUT, Priority: 0},
			// The link is still that of the address that was asked.
			append([]nft.Rule{nft.Join(nft.Led, nft.Return)}, refuse...)},
		{nft.Chain{Name: "guard", Kind: "filter", Hook: unix.NF_INET_FORWARD, Priority: -160}, c.guard()},
		{nft.Chain{Name: "pass", Kind: "filter", Hook: unix.NF_INET_FORWARD, Priority: -150}, append(refuse,
			// A pod cannot pretend to be a node.
			nft.Join(nft.In(nft.Source, c.Range), overlay, nft.Drop),
			nft.Join(nft.In(nft.Source, c.Range), nft.Clamp),
			nft.Join(nft.In(nft.Destination, c.Range), nft.Clamp),
			nft.Join(nft.In(nft.Source, c.Range), nft.Mark(passMark)),
			nft.Join(nft.In(nft.Destination, c.Range), nft.Mark(passMark)),
		)},
		{nft.Chain{Name: "receive", Kind: "filter", Hook: unix.NF_INET_LOCAL_IN, Priority: -150}, []nft.Rule{
			nft.Join(overlay, nft.Unknown(setNodes, nft.Source), nft.Drop),
			nft.Join(overlay, nft.Mark(passMark)),
			nft.Join(sealed, nft.Mark(passMark)),
			nft.Join(ping, nft.Led, nft.Mark(passMark)),
			nft.Join(nft.In(nft.Source, own), udp, nft.To(dnsPort), nft.Mark(passMark)),
			nft.Join(nft.In(nft.Source, own), tcp, nft.To(dnsPort), nft.Mark(passMark)),
			// The node's own, which rules of others that ask for known connections would refuse.
			nft.Join(answer, nft.Mark(passMark)),
		}},
		{nft.Chain{Name: "leave", Kind: "nat", Hook: unix.NF_INET_POST_ROUTING, Priority: 100}, c.leave()},
		{nft.Chain{Name: "confine", Kind: "filter", Hook: unix.NF_INET_POST_ROUTING, Priority: 200},
			c.confineOutgoing()},
	}
}

// leave translates source addresses. Answers must come back the way that the packets went: to a pod that asks itself,
// to the node's loopback, and from pods of other nodes to who is no pod. Elsewhere pods see who is asking.
func (c Config) leave() []nft.Rule {
	own := state.PodPrefix(c.Range, c.Number)
	self := state.PodAddr(c.Range, c.Number, 0)
	loopback := netip.MustParsePrefix("127.0.0.0/8")
	toOthers := nft.Join(nft.NotIn(nft.Source, c.Range), nft.In(nft.Destination, c.Range),
		nft.NotIn(nft.Destination, own))
	return []nft.Rule{
		nft.Join(nft.Known(setPods, nft.Source, nft.Destination), nft.From(self)),
		nft.Join(nft.In(nft.Source, loopback), nft.In(nft.Destination, own), nft.From(self)),
		// Who is no node either must not look like one.
		nft.Join(toOthers, nft.Marked(passMark), nft.From(c.podAddr(outsiders))),
		nft.Join(toOthers, nft.From(self)),
		nft.Join(nft.In(nft.Source, own), nft.NotIn(nft.Destination, c.Range), nft.Masquerade),
	}
}

// confineOutgoing drops packets for other nodes' pods that would leave outside the tunnels, as they do by the default
// route when another program has deleted the pod network's routes.
func (c Config) confineOutgoing() []nft.Rule {
	if !c.confined() {
		return nil
	}
	own := state.PodPrefix(c.Range, c.Number)
	toOthers := nft.Join(nft.In(nft.Source, own), nft.In(nft.Destination, c.Range), nft.NotIn(nft.Destination, own))
	return []nft.Rule{nft.Join(toOthers,
		nft.NotOutBy("lo"), nft.NotOutBy(overlayLink), nft.NotOutBy(c.sealedName()), nft.Drop)}
}

// confineIncoming drops packets of other nodes' pods that arrive outside the tunnels.
func (c Config) confineIncoming() []nft.Rule {
	if !c.confined() {
		return nil
	}
	own := state.PodPrefix(c.Range, c.Number)
	services := netip.PrefixFrom(state.ServiceAddr(c.Range, 0), 16)
	outside := nft.Join(nft.In(nft.Source, c.Range), nft.NotIn(nft.Source, own),
		nft.NotInBy("lo"), nft.NotInBy(overlayLink), nft.NotInBy(c.sealedName()))
	return []nft.Rule{
		nft.Join(outside, nft.In(nft.Destination, own), nft.Drop),
		nft.Join(outside, nft.In(nft.Destination, services), nft.Drop),
	}
}

// private drops packets that other hosts address to a pod or a service by using the node as a router. Published ports
// are not affected: their address is translated later. A network that routes the range does its own filtering.
func (c Config) private() []nft.Rule {
	if c.Routed {
		return nil
	}
	return []nft.Rule{
		nft.Join(nft.NotInBy("lo"), nft.In(nft.Destination, c.Range), nft.NotIn(nft.Source, c.Range), nft.Drop),
	}
}

// outsiders is the slot that callers from outside seem to have where a node leads them to another one's pod. Slot 0 is
// the node itself, which has no pod either.
const outsiders = state.MaxSlot + 1

// guard refuses who may not call a pod. What is connected stays: being wrong for a moment harms nobody.
func (c Config) guard() []nft.Rule {
	slot := func(is uint32) nft.Rule {
		return nft.Join(nft.In(nft.Source, c.Range), nft.HostPart(nft.Source, state.PodBits, is))
	}
	open := nft.Known(setAllowed, nft.Destination, nft.Destination)
	return []nft.Rule{
		nft.Join(nft.Unknown(setGuarded, nft.Destination), nft.Return),
		nft.Join(nft.Begun, nft.Return),
		nft.Join(nft.Known(setPods, nft.Source, nft.Destination), nft.Return), // itself
		nft.Join(nft.Known(setAllowed, nft.Source, nft.Destination), nft.Return),
		nft.Join(slot(0), nft.Return), // a node
		nft.Join(slot(outsiders), open, nft.Return),
		nft.Join(nft.NotIn(nft.Source, c.Range), open, nft.Return),
		nft.Join(nft.Protocol(unix.IPPROTO_TCP), nft.Reset),
		nft.Unreachable,
	}
}

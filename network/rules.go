package network

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// table is Drover's nftables table. `nft list table ip drover` prints it.
var table = nft.Table{Family: unix.NFPROTO_IPV4, Name: "drover"}

const (
	overlayPort = state.OverlayPort // the UDP port of the VXLAN overlay
	dnsPort     = 53
)

// chainSpec is a chain with its rules.
type chainSpec struct {
	nft.Chain
	rules []nft.Rule
}

// sets returns the sets and maps that the rules look up. computeDesired determines their elements.
func sets() []nft.Set {
	addressAndPort := nft.Type(nft.TypeAddress, nft.TypePort)
	return append([]nft.Set{
		nft.Slots("slots"),
		{Name: "services", KeyType: addressAndPort, KeySize: 8, ValueType: nft.Verdict, ValueSize: 16},
		{Name: mapReplicas, KeyType: nft.TypeAddress, KeySize: 4, ValueType: nft.TypeAddress, ValueSize: 4},
		{Name: mapTCPPorts, KeyType: addressAndPort, KeySize: 8, ValueType: addressAndPort, ValueSize: 8},
		{Name: mapUDPPorts, KeyType: addressAndPort, KeySize: 8, ValueType: addressAndPort, ValueSize: 8},
		{Name: setPods, KeyType: nft.Type(nft.TypeAddress, nft.TypeAddress), KeySize: 8},
		{Name: setTCPOnly, KeyType: addressAndPort, KeySize: 8},
		{Name: setRelayed, KeyType: addressAndPort, KeySize: 8},
		{Name: setDiverted, KeyType: addressAndPort, KeySize: 8},
		{Name: setNodes, KeyType: nft.TypeAddress, KeySize: 4},
		{Name: setRemapped, KeyType: nft.TypeAddress, KeySize: 4},
		{Name: setGuarded, KeyType: nft.TypeAddress, KeySize: 4},
		{Name: setAllowed, KeyType: nft.Type(nft.TypeAddress, nft.TypeAddress), KeySize: 8},
		{Name: setIsolated, KeyType: nft.TypeAddress, KeySize: 4},
		{Name: setVisitors, KeyType: nft.Type(nft.TypeAddress, nft.TypeAddress), KeySize: 8},
		{Name: setLimited, KeyType: nft.TypeAddress, KeySize: 4},
		{Name: setReachable, KeyType: nft.Type(nft.TypeAddress, nft.TypeAddress), KeySize: 8},
		{Name: setFailover, KeyType: addressAndPort, KeySize: 8},
		{Name: setFailoverCallers, KeyType: nft.Type(nft.TypeAddress, nft.TypeAddress, nft.TypePort), KeySize: 12},
	}, closedPortSets()...)
}

// chains returns the static chains, which do not depend on the number of services and pods. The kernel cannot change
// the hook or priority of a chain, so such a change requires a new name. Otherwise the names must stay the same,
// because an upgraded agent adopts the existing table.
func (c Config) chains() []chainSpec {
	self := state.PodAddr(c.Range, c.Number, 0)
	loopback := netip.MustParsePrefix("127.0.0.0/8")
	tcp := nft.Protocol(unix.IPPROTO_TCP)
	udp := nft.Protocol(unix.IPPROTO_UDP)
	ping := nft.Join(nft.Protocol(unix.IPPROTO_ICMP), nft.In(nft.Source, c.Range))
	overlay := nft.Join(udp, nft.To(overlayPort))
	encrypted := nft.Join(udp, nft.To(wireguardPort))
	// DNS queries and responses bypass conntrack, so they cannot fill its table or be dropped when it is full.
	resolver := netip.PrefixFrom(netip.MustParseAddr(state.ResolverAddr), 32)
	dnsQuery := nft.In(nft.Destination, resolver)
	dnsResponse := nft.In(nft.Source, resolver)

	// Unassigned addresses of the range, such as services without endpoints and deleted pods, are routed to lo. They
	// are rejected there so that clients fail immediately.
	reject := []nft.Rule{
		nft.Join(nft.OutBy("lo"), nft.In(nft.Destination, c.Range), tcp, nft.Reset),
		nft.Join(nft.OutBy("lo"), nft.In(nft.Destination, c.Range), nft.Unreachable),
	}
	// The addresses of an invalid segment are not translated. Its receiver, or the rules above, would respond with a
	// reset that ends the healthy connection to which it belongs.
	invalid := []nft.Rule{
		nft.Join(nft.In(nft.Source, c.Range), tcp, nft.Invalid, nft.Drop),
		nft.Join(nft.In(nft.Destination, c.Range), tcp, nft.Invalid, nft.Drop),
	}
	// A relay may see only a part of a connection, whose later segments conntrack would consider invalid.
	// Peers accept other nodes' addresses from it, so it must forward only what WireGuard has authenticated.
	transit := slices.Concat(c.transitRules(nft.NotInBy("lo"), nft.NotInBy(c.wireguardName()), nft.Drop),
		c.transitRules(nft.NoTrack))
	dnat := c.dnatRules()
	closedToPods, closedToHost := c.closedPortRules()
	failures := append(c.unansweredRules(), resetRules()...)
	return append([]chainSpec{
		{nft.Chain{Name: "arrive", Kind: "filter", Hook: unix.NF_INET_PRE_ROUTING, Priority: -300}, append([]nft.Rule{
			// Pod links have route_localnet for published ports, so the kernel would accept loopback addresses on them.
			nft.Join(nft.NotInBy("lo"), nft.In(nft.Destination, loopback), nft.Drop),
			nft.Join(overlay, nft.NoTrack),
			nft.Join(encrypted, nft.NoTrack),
			nft.Join(dnsQuery, nft.NoTrack),
			nft.Join(dnsResponse, nft.NoTrack),
		}, slices.Concat(c.privateRangeRules(), c.confineIncoming(), transit)...)},
		{nft.Chain{Name: "depart", Kind: "filter", Hook: unix.NF_INET_LOCAL_OUT, Priority: -300}, []nft.Rule{
			nft.Join(overlay, nft.NoTrack),
			nft.Join(encrypted, nft.Unknown(setRemapped, nft.Destination), nft.NoTrack),
			nft.Join(dnsQuery, nft.NoTrack),
			nft.Join(dnsResponse, nft.NoTrack),
		}},
		{nft.Chain{Name: "drop-invalid", Kind: "filter", Hook: unix.NF_INET_PRE_ROUTING, Priority: -150}, invalid},
		{nft.Chain{Name: "drop-invalid-own", Kind: "filter", Hook: unix.NF_INET_LOCAL_OUT, Priority: -150}, invalid},
		{nft.Chain{Name: "lead", Kind: "nat", Hook: unix.NF_INET_PRE_ROUTING, Priority: -100},
			// The kernel responds to pings to the node's address in the range (see probePath).
			append([]nft.Rule{nft.Join(ping, nft.In(nft.Destination, netip.PrefixFrom(self, 32)), nft.Lead(c.HostIP))},
				slices.Concat(closedToPods, dnat)...)},
		{nft.Chain{Name: "lead-own", Kind: "nat", Hook: unix.NF_INET_LOCAL_OUT, Priority: -100}, dnat},
		// Only markRules fills this chain.
		{nft.Chain{Name: "pass-own", Kind: "filter", Hook: unix.NF_INET_LOCAL_OUT, Priority: -90}, nil},
		{nft.Chain{Name: "refuse-own", Kind: "filter", Hook: unix.NF_INET_LOCAL_OUT, Priority: 0},
			// After DNAT, the output link is still the one for the original destination.
			slices.Concat(failures, []nft.Rule{
				nft.Join(nft.Led, nft.Return),
				nft.Join(nft.ToTranslatedClient, nft.Return), // see challenge
			}, reject)},
		{nft.Chain{Name: "guard", Kind: "filter", Hook: unix.NF_INET_FORWARD, Priority: -160},
			slices.Concat(failures, c.networkPolicyRules())},
		{nft.Chain{Name: "pass", Kind: "filter", Hook: unix.NF_INET_FORWARD, Priority: -150},
			slices.Concat(reject, c.passRules())},
		{nft.Chain{Name: forwardGuardChain, Kind: "filter", Hook: unix.NF_INET_FORWARD, Priority: -140}, nil},
		{nft.Chain{Name: "receive", Kind: "filter", Hook: unix.NF_INET_LOCAL_IN, Priority: -150},
			append([]nft.Rule{nft.Join(overlay, nft.Unknown(setNodes, nft.Source), nft.Drop)}, closedToHost...)},
		{nft.Chain{Name: "leave", Kind: "nat", Hook: unix.NF_INET_POST_ROUTING, Priority: 100}, c.snatRules()},
		{nft.Chain{Name: "confine", Kind: "filter", Hook: unix.NF_INET_POST_ROUTING, Priority: 200},
			c.confineOutgoing()},
	}, c.outgoingChains()...)
}

// passRules returns the rules for the packets of pods that are about to be forwarded.
func (c Config) passRules() []nft.Rule {
	overlay := nft.Join(nft.Protocol(unix.IPPROTO_UDP), nft.To(overlayPort))
	return []nft.Rule{
		// A pod must not impersonate a node.
		nft.Join(nft.In(nft.Source, c.Range), overlay, nft.Drop),
		nft.Join(nft.In(nft.Source, c.Range), nft.Clamp),
		nft.Join(nft.In(nft.Destination, c.Range), nft.Clamp),
	}
}

// dnatRules returns the rules that translate the addresses of services and published ports.
func (c Config) dnatRules() []nft.Rule {
	tcp, udp := nft.Protocol(unix.IPPROTO_TCP), nft.Protocol(unix.IPPROTO_UDP)
	notFromPod := nft.NotIn(nft.Source, state.PodPrefix(c.Range, c.Number))
	return []nft.Rule{
		nft.Join(notFromPod, tcp, nft.KnownPort(setDiverted, nft.Destination), nft.Return),
		nft.Join(notFromPod, udp, nft.KnownPort(setDiverted, nft.Destination), nft.Return),
		nft.MapAddress(mapReplicas),
		nft.Join(tcp, nft.MapPort(mapTCPPorts)),
		nft.Join(udp, nft.MapPort(mapUDPPorts)),
		nft.Join(tcp, nft.Ask("services")),
		nft.Join(udp, nft.NotTo(setTCPOnly), nft.Ask("services")),
	}
}

// snatRules returns the rules that translate source addresses where replies would otherwise not return along the same
// path: for a pod that connects to itself, for the node's loopback, and for a client that is not a pod and connects to
// a pod or a task on another node. In all other cases pods see the client's address.
func (c Config) snatRules() []nft.Rule {
	subnet := state.PodPrefix(c.Range, c.Number)
	self := state.PodAddr(c.Range, c.Number, 0)
	loopback := netip.MustParsePrefix("127.0.0.0/8")
	toRemotePods := nft.Join(nft.NotIn(nft.Source, c.Range), nft.In(nft.Destination, c.Range),
		nft.NotIn(nft.Destination, subnet))
	return []nft.Rule{
		nft.Join(nft.Known(setPods, nft.Source, nft.Destination), nft.From(self)),
		nft.Join(nft.In(nft.Source, loopback), nft.In(nft.Destination, subnet), nft.From(self)),
		// The pod's node cannot tell that a published port was used, unless the client looks like an external one.
		nft.Join(c.visits(protocolTCP), nft.NotIn(nft.Destination, subnet), nft.From(c.podAddr(externalSlot))),
		nft.Join(c.visits(protocolUDP), nft.NotIn(nft.Destination, subnet), nft.From(c.podAddr(externalSlot))),
		// External clients must not look like the node.
		nft.Join(toRemotePods, nft.Received, nft.From(c.podAddr(externalSlot))),
		nft.Join(toRemotePods, nft.From(self)),
		nft.Join(nft.In(nft.Source, subnet), nft.NotIn(nft.Destination, c.Range), nft.Masquerade),
		nft.Join(nft.Led, nft.Protocol(unix.IPPROTO_TCP), nft.KnownPort(setRelayed, nft.Destination), nft.Masquerade),
		nft.Join(nft.Protocol(unix.IPPROTO_UDP), nft.To(wireguardPort), nft.Known(setRemapped, nft.Destination),
			nft.Masquerade),
	}
}

// confineOutgoing drops packets for pods that would leave by the default route, as they do when another program has
// deleted the pod network's routes: those for this node's pods, and those for other nodes' pods outside the tunnels.
func (c Config) confineOutgoing() []nft.Rule {
	subnet := state.PodPrefix(c.Range, c.Number)
	rules := []nft.Rule{
		nft.Join(nft.In(nft.Destination, subnet), nft.NotOutBy("lo"), nft.NotOutByPrefix(c.podLinkPrefix()), nft.Drop),
	}
	if !c.confined() {
		return rules
	}
	rules = append(rules, c.transitRules(nft.NotOutBy("lo"), nft.NotOutBy(c.wireguardName()), nft.Drop)...)
	toRemotePods := nft.Join(nft.In(nft.Source, subnet), nft.In(nft.Destination, c.Range), nft.NotIn(nft.Destination,
		subnet))
	return append(rules, nft.Join(toRemotePods,
		nft.NotOutBy("lo"), nft.NotOutBy(overlayLink), nft.NotOutBy(c.wireguardName()), nft.Drop))
}

// confineIncoming drops packets of other nodes' pods that arrive outside the tunnels.
func (c Config) confineIncoming() []nft.Rule {
	if !c.confined() {
		return nil
	}
	subnet := state.PodPrefix(c.Range, c.Number)
	services := netip.PrefixFrom(state.ServiceAddr(c.Range, 0), 16)
	outside := nft.Join(nft.In(nft.Source, c.Range), nft.NotIn(nft.Source, subnet),
		nft.NotInBy("lo"), nft.NotInBy(overlayLink), nft.NotInBy(c.wireguardName()))
	return []nft.Rule{
		nft.Join(outside, nft.In(nft.Destination, subnet), nft.Drop),
		nft.Join(outside, nft.In(nft.Destination, services), nft.Drop),
	}
}

// privateRangeRules returns the rules that drop packets that other hosts send to a pod or a service by using the node
// as a router. Published ports are not affected, because their address is translated later. With the routed transport,
// filtering is left to the underlying network.
func (c Config) privateRangeRules() []nft.Rule {
	if c.Routed {
		return nil
	}
	return []nft.Rule{
		nft.Join(nft.NotInBy("lo"), nft.In(nft.Destination, c.Range), nft.NotIn(nft.Source, c.Range), nft.Drop),
	}
}

// externalSlot is the slot whose address external clients appear to have when a node forwards them to a pod on another
// node. Like slot 0, which stands for the node itself, it never has a pod.
const externalSlot = state.MaxSlot + 1

// networkPolicyRules returns the rules that reject callers that a pod's network policy does not allow. Established
// connections are exempt, so a briefly outdated policy does not break them.
func (c Config) networkPolicyRules() []nft.Rule {
	slot := func(number uint32) nft.Rule {
		return nft.Join(nft.In(nft.Source, c.Range), nft.HostPart(nft.Source, state.PodBits, number))
	}
	allowsIngress := nft.Known(setAllowed, nft.Destination, nft.Destination)
	return slices.Concat([]nft.Rule{
		nft.Join(nft.Unknown(setGuarded, nft.Destination), nft.Return),
		nft.Join(nft.Begun, nft.Return),
		nft.Join(nft.Known(setPods, nft.Source, nft.Destination), nft.Return), // the pod itself
		nft.Join(nft.Known(setAllowed, nft.Source, nft.Destination), nft.Return),
		nft.Join(c.visits(protocolTCP), nft.Return),
		nft.Join(c.visits(protocolUDP), nft.Return),
		nft.Join(slot(0), nft.Return), // a node
		nft.Join(slot(externalSlot), allowsIngress, nft.Return),
		nft.Join(nft.NotIn(nft.Source, c.Range), allowsIngress, nft.Return),
	}, c.namespaceRules(), []nft.Rule{nft.Join(nft.Protocol(unix.IPPROTO_TCP), nft.Reset), nft.Unreachable})
}

package network

import (
	"net/netip"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/network/nft"
	"github.com/drover-io/drover/state"
)

// A pod reaches its upstreams through localhost in two steps. Rules in the pod's namespace translate each port to an
// address that only this pod uses, and the node's rules translate that address to a current endpoint. The pod's rules
// therefore stay the same when a service changes or does not exist yet.

// Upstream is a service that a pod reaches through a port on its localhost.
type Upstream struct {
	Port    int // the TCP port on localhost
	Service state.ServiceKey
}

// upstreamAddr returns the address to which a pod's connections to its upstreams are translated. It lies in the subnet
// of node number 0, which is never assigned.
func (c Config) upstreamAddr(slot int) netip.Addr { return state.PodAddr(c.Range, 0, slot) }

// addUpstreams forwards each upstream of a pod to the endpoints of the service, regardless of their port.
func (d *desiredState) addUpstreams(cfg Config, p Pod, table *state.NetTable, hosts map[int]netip.Addr) {
	accepts := func(e *state.Endpoint) bool { return e.Port != 0 && !e.NoUpstreams }
	for _, u := range p.Upstreams {
		if s := table.Service(u.Service); s != nil {
			if b := serviceBackends(cfg, table, s, accepts, hosts); len(b.slots) > 0 {
				d.services[newHostPort(cfg.upstreamAddr(p.Slot), u.Port)] = b
			}
		}
	}
}

// writeUpstreamRules writes the rules inside a pod's namespace.
func (n *Network) writeUpstreamRules(p Pod, ns netns.NsHandle) error {
	if len(p.Upstreams) == 0 && !p.DockerDNS {
		return nil
	}
	loopback := netip.MustParsePrefix("127.0.0.0/8")
	dnat := chainSpec{Chain: nft.Chain{Name: "lead", Kind: "nat", Hook: unix.NF_INET_LOCAL_OUT, Priority: -100}}
	if p.DockerDNS {
		dnat.rules = dockerResolverRules()
	}
	for _, u := range p.Upstreams {
		dnat.rules = append(dnat.rules, nft.Join(nft.In(nft.Destination, loopback), nft.Protocol(unix.IPPROTO_TCP),
			nft.To(uint16(u.Port)), nft.Lead(n.cfg.upstreamAddr(p.Slot))))
	}
	snat := chainSpec{nft.Chain{Name: "leave", Kind: "nat", Hook: unix.NF_INET_POST_ROUTING, Priority: 100}, []nft.Rule{
		nft.Join(nft.OutBy("eth0"), nft.In(nft.Source, loopback), nft.From(n.cfg.podAddr(p.Slot))),
	}}
	return withPodRules(ns, func(conn *nft.Conn) error { return commitPodChains(conn, dnat, snat) })
}

// dockerResolverRules returns the rules that send queries for Docker's embedded DNS server to the node's.
func dockerResolverRules() (rules []nft.Rule) {
	embedded := nft.In(nft.Destination, netip.MustParsePrefix("127.0.0.11/32"))
	for _, protocol := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		rules = append(rules, nft.Join(embedded, nft.Protocol(protocol), nft.To(dnsPort),
			nft.Lead(netip.MustParseAddr(state.ResolverAddr))))
	}
	return rules
}

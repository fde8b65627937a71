package network

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// observed is the part of the kernel's state that the pod network depends on. It is read often and may include
// thousands of routes, so it is parsed by hand: the netlink library allocates several kilobytes for each link and
// route.
type observed struct {
	links     map[string]linkState
	routes    map[netip.Prefix]routeState // those in the main table and in the range that have no metric
	neighbors map[neighborKey]bool        // permanent entries that have the MAC address of the pod
	uplink    int                         // the link that has the node's address; 0 if there is none
	overlaps  bool                        // a route in the range may belong to another network

	policyTargets []netip.Addr // the first address of each route inside the range that is in another table

	// These are indexed by link.
	kinds         map[int]string // such as "bridge"; "" for a network card
	addressed     map[int]bool   // the link has an IPv4 address
	defaultRoutes map[int]bool
}

type linkState struct {
	index                  int
	up, enslaved           bool
	gatewayMAC             bool
	forwarding, routeLocal bool // the sysctls forwarding and route_localnet
}

type routeState struct {
	link int
	host netip.Addr // the tunnel's remote address, if the route has one
}

type neighborKey struct {
	link int
	addr netip.Addr
}

// Positions in IFLA_INET_CONF, from linux/ip.h.
const confForwarding, confRouteLocalnet = 0, 25

// observe reads the kernel's state.
func observe(cfg Config, routes int) (*observed, error) {
	o := &observed{links: map[string]linkState{}, routes: make(map[netip.Prefix]routeState, routes),
		neighbors: map[neighborKey]bool{}, kinds: map[int]string{}, addressed: map[int]bool{},
		defaultRoutes: map[int]bool{}}
	droverLinks := map[int]bool{}
	const skipStats = 1 << 3 // RTEXT_FILTER_SKIP_STATS
	err := dump(unix.RTM_GETLINK, func(m []byte) {
		name, l := parseLink(m)
		o.links[name], droverLinks[l.index] = l, isDroverLink(name)
		kind := attribute(attribute(m[unix.SizeofIfInfomsg:], unix.IFLA_LINKINFO), unix.IFLA_INFO_KIND)
		o.kinds[l.index] = string(bytes.TrimRight(kind, "\x00"))
	}, nl.NewIfInfomsg(unix.AF_UNSPEC), nl.NewRtAttr(unix.IFLA_EXT_MASK, nl.Uint32Attr(skipStats)))
	expected := cfg.rejectPrefixes()
	ipv4 := &nl.RtMsg{RtMsg: unix.RtMsg{Family: unix.AF_INET}} // all three headers start with the family
	err = errors.Join(err,
		dump(unix.RTM_GETROUTE, func(m []byte) { o.addRoute(cfg, expected, droverLinks, m) }, ipv4),
		dump(unix.RTM_GETNEIGH, o.addNeighbor, ipv4),
		dump(unix.RTM_GETADDR, func(m []byte) {
			link := int(nl.DeserializeIfAddrmsg(m).Index)
			o.addressed[link] = true
			if addrOf(attribute(m[unix.SizeofIfAddrmsg:], unix.IFA_LOCAL)) == cfg.HostIP {
				o.uplink = link
			}
		}, nl.NewIfAddrmsg(unix.AF_INET)))
	if err != nil {
		return nil, fmt.Errorf("read the machine's links and routes: %w", err)
	}
	return o, nil
}

// dump calls fn for each message of a netlink dump.
func dump(kind int, fn func([]byte), request ...nl.NetlinkRequestData) error {
	req := nl.NewNetlinkRequest(kind, unix.NLM_F_DUMP)
	for _, data := range request {
		req.AddData(data)
	}
	return req.ExecuteIter(unix.NETLINK_ROUTE, 0, func(m []byte) bool {
		fn(m)
		return true
	})
}

func parseLink(m []byte) (name string, l linkState) {
	head := nl.DeserializeIfInfomsg(m)
	attrs := m[unix.SizeofIfInfomsg:]
	conf := attribute(attribute(attribute(attrs, unix.IFLA_AF_SPEC), unix.AF_INET), unix.IFLA_INET_CONF)
	on := func(i int) bool { return len(conf) >= 4*i+4 && uint32Of(conf[4*i:]) != 0 }
	return string(bytes.TrimRight(attribute(attrs, unix.IFLA_IFNAME), "\x00")), linkState{
		index: int(head.Index), up: head.Flags&unix.IFF_UP != 0,
		enslaved:   uint32Of(attribute(attrs, unix.IFLA_MASTER)) != 0,
		gatewayMAC: bytes.Equal(attribute(attrs, unix.IFLA_ADDRESS), gatewayMAC),
		forwarding: on(confForwarding), routeLocal: on(confRouteLocalnet),
	}
}

func (o *observed) addRoute(cfg Config, expected []netip.Prefix, droverLinks map[int]bool, m []byte) {
	head, attrs := nl.DeserializeRtMsg(m), m[unix.SizeofRtMsg:]
	if head.Table == unix.RT_TABLE_LOCAL || head.Flags&unix.RTM_F_CLONED != 0 {
		return
	}
	dst := netip.PrefixFrom(addrOf(attribute(attrs, unix.RTA_DST)), int(head.Dst_len))
	if head.Table != unix.RT_TABLE_MAIN {
		if cfg.Range.Contains(dst.Addr()) {
			o.policyTargets = append(o.policyTargets, dst.Addr())
		}
		return
	}

	if head.Dst_len == 0 {
		o.defaultRoutes[int(uint32Of(attribute(attrs, unix.RTA_OIF)))] = true
	}
	if !dst.Overlaps(cfg.Range) {
		return
	}
	r := routeState{link: int(uint32Of(attribute(attrs, unix.RTA_OIF))),
		host: addrOf(attribute(attribute(attrs, unix.RTA_ENCAP), encapAttrDst))}
	if _, shadowed := o.routes[dst]; !shadowed && uint32Of(attribute(attrs, unix.RTA_PRIORITY)) == 0 {
		o.routes[dst] = r
	}
	if !droverLinks[r.link] && conflicts(dst, cfg.Range) && !slices.Contains(expected, dst) &&
		(!cfg.Routed || head.Protocol == unix.RTPROT_KERNEL) {
		o.overlaps = true
	}
}

func (o *observed) addNeighbor(m []byte) {
	link := int(uint32Of(m[4:]))
	state := binary.NativeEndian.Uint16(m[8:])
	attrs := m[unix.SizeofNdMsg:]
	addr := addrOf(attribute(attrs, unix.NDA_DST))
	if state&unix.NUD_PERMANENT != 0 && bytes.Equal(attribute(attrs, unix.NDA_LLADDR), podMAC(addr)) {
		o.neighbors[neighborKey{link, addr}] = true
	}
}

// attribute returns the value of a netlink attribute, or nil.
func attribute(attrs []byte, kind uint16) []byte {
	for len(attrs) >= unix.SizeofRtAttr {
		size := int(binary.NativeEndian.Uint16(attrs))
		if size < unix.SizeofRtAttr || size > len(attrs) {
			return nil
		}
		if binary.NativeEndian.Uint16(attrs[2:])&^unix.NLA_F_NESTED == kind {
			return attrs[unix.SizeofRtAttr:size]
		}
		attrs = attrs[min(len(attrs), (size+3)&^3):]
	}
	return nil
}

func uint32Of(b []byte) uint32 {
	if len(b) < 4 {
		return 0
	}
	return binary.NativeEndian.Uint32(b)
}

func addrOf(b []byte) netip.Addr {
	a, _ := netip.AddrFromSlice(b) // the zero value if the attribute is absent
	return a
}

package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// Packets to pods on other nodes go through a single VXLAN-GPE link. It carries plain IP packets, so there are no MAC
// addresses to learn. Each route specifies the remote node.

const (
	overlayLink = "drover0"
	overlayID   = 88 // the VNI, which distinguishes the pod network from other VXLAN traffic on overlayPort
)

// peerRoute describes how the pods of another node are reached.
type peerRoute struct {
	source    netip.Addr // this node's end of the tunnel
	host      netip.Addr
	mtu       int // the largest packet that is not fragmented
	encrypted bool
}

// desiredPeerRoutes returns the routes to other nodes, keyed by the first address of each node's subnet. A node that
// can be sent neither plaintext nor encrypted packets gets no route, so connections to it are rejected.
func desiredPeerRoutes(cfg Config, table *state.NetTable, canEncrypt bool) map[netip.Addr]peerRoute {
	routes := make(map[netip.Addr]peerRoute, len(table.Nodes))
	for _, n := range table.Nodes {
		if cfg.Routed || n.Number == cfg.Number {
			continue
		}
		switch pods := state.PodAddr(cfg.Range, n.Number, 0); {
		case cfg.plaintextWith(table, &n):
			routes[pods] = peerRoute{source: cfg.HostIP, host: n.HostIP, mtu: cfg.mtuTo(&n, state.OverlayOverhead)}
		case canEncrypt && encryptedHop(table, &n) != nil:
			const overhead = state.EncryptionOverhead
			mtu := cfg.mtuTo(&n, overhead)
			if table.Remote(n.Number) {
				mtu = min(mtu, cfg.mtuTo(table.NextHop(n.Number), overhead), internetMTU-overhead)
			}
			routes[pods] = peerRoute{mtu: mtu, encrypted: true} // WireGuard knows the host
		}
	}
	return routes
}

// syncPeerRoutes updates the routes to other nodes to match the table. n.mu must be held.
func (n *Network) syncPeerRoutes() error {
	n.ensureTunnel()
	if n.peerRoutes == nil {
		installed, err := n.openOverlay()
		if err != nil {
			return fmt.Errorf("open the overlay link: %w", err)
		}
		n.peerRoutes = installed
	}
	if n.wg != nil {
		if err := n.wg.syncPeers(n.cfg, n.table); err != nil {
			return err
		}
	}
	want := desiredPeerRoutes(n.cfg, n.table, n.wg != nil)
	for pods, route := range want {
		if n.peerRoutes[pods] == route {
			continue
		}
		if err := n.host.RouteReplace(n.netlinkRoute(pods, route)); err != nil {
			return fmt.Errorf("add the route to the pods of another node at %s: %w", pods, err)
		}
		n.peerRoutes[pods] = route
	}
	for pods, route := range n.peerRoutes {
		if _, ok := want[pods]; ok {
			continue
		}
		if err := n.host.RouteDel(n.netlinkRoute(pods, route)); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove the route to the pods of another node at %s: %w", pods, err)
		}
		delete(n.peerRoutes, pods)
	}
	return nil
}

func (n *Network) netlinkRoute(pods netip.Addr, route peerRoute) *netlink.Route {
	r := &netlink.Route{LinkIndex: n.overlay, Scope: netlink.SCOPE_LINK, MTU: route.mtu, Dst: n.cfg.subnetAt(pods)}
	if route.encrypted {
		r.LinkIndex = n.wg.link
	} else {
		r.Encap = &ipEncap{id: overlayID, from: route.source, to: route.host}
	}
	return r
}

// openOverlay creates the overlay link if it does not exist, and returns the existing routes to other nodes.
func (n *Network) openOverlay() (map[netip.Addr]peerRoute, error) {
	if n.cfg.Routed {
		return map[netip.Addr]peerRoute{}, nil
	}
	if err := addOverlay(n.cfg.podMTU()); err != nil && !errors.Is(err, unix.EEXIST) {
		return nil, err
	}
	l, err := n.host.LinkByName(overlayLink)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(n.host.LinkSetMTU(l, n.cfg.podMTU()), n.host.LinkSetUp(l)); err != nil {
		return nil, err
	}
	n.overlay = l.Attrs().Index
	routes, err := readPeerRoutes(n.overlay, false)
	if err != nil || n.wg == nil {
		return routes, err
	}
	encrypted, err := readPeerRoutes(n.wg.link, true)
	maps.Copy(routes, encrypted)
	return routes, err
}

// addOverlay creates the overlay link. It builds the request itself because the netlink library does not support GPE.
func addOverlay(mtu int) error {
	req := nl.NewNetlinkRequest(unix.RTM_NEWLINK, unix.NLM_F_CREATE|unix.NLM_F_EXCL|unix.NLM_F_ACK)
	req.AddData(nl.NewIfInfomsg(unix.AF_UNSPEC))
	req.AddData(nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(overlayLink)))
	req.AddData(nl.NewRtAttr(unix.IFLA_MTU, nl.Uint32Attr(uint32(mtu))))
	info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	info.AddRtAttr(nl.IFLA_INFO_KIND, nl.NonZeroTerminated("vxlan"))
	data := info.AddRtAttr(nl.IFLA_INFO_DATA, nil)
	data.AddRtAttr(nl.IFLA_VXLAN_PORT, binary.BigEndian.AppendUint16(nil, overlayPort))
	data.AddRtAttr(nl.IFLA_VXLAN_FLOWBASED, []byte{1})
	data.AddRtAttr(nl.IFLA_VXLAN_LEARNING, []byte{0})
	data.AddRtAttr(unix.IFLA_VXLAN_GPE, nil)
	req.AddData(info)
	_, err := req.Execute(unix.NETLINK_ROUTE, 0)
	return err
}

// readPeerRoutes returns the routes through a link. It parses them itself because the netlink library skips the
// encapsulation attribute.
func readPeerRoutes(link int, encrypted bool) (map[netip.Addr]peerRoute, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETROUTE, unix.NLM_F_DUMP)
	req.AddData(&nl.RtMsg{RtMsg: unix.RtMsg{Family: unix.AF_INET}})
	routes, err := req.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWROUTE)
	if err != nil {
		return nil, err
	}
	found := map[netip.Addr]peerRoute{}
	for _, r := range routes {
		a, err := attributes(r[unix.SizeofRtMsg:])
		if err != nil {
			return nil, err
		}
		if len(a[unix.RTA_OIF]) != 4 || int(binary.NativeEndian.Uint32(a[unix.RTA_OIF])) != link {
			continue
		}
		metrics, err := attributes(a[unix.RTA_METRICS])
		if err != nil {
			return nil, err
		}
		encap, err := attributes(a[unix.RTA_ENCAP])
		if err != nil {
			return nil, err
		}
		route := peerRoute{encrypted: encrypted}
		route.source, _ = netip.AddrFromSlice(encap[encapAttrSrc])
		route.host, _ = netip.AddrFromSlice(encap[encapAttrDst])
		if mtu := metrics[unix.RTAX_MTU]; len(mtu) == 4 {
			route.mtu = int(binary.NativeEndian.Uint32(mtu))
		}
		if pods, ok := netip.AddrFromSlice(a[unix.RTA_DST]); ok {
			found[pods] = route
		}
	}
	return found, nil
}

func attributes(b []byte) (map[uint16][]byte, error) {
	list, err := nl.ParseRouteAttr(b)
	out := make(map[uint16][]byte, len(list))
	for _, a := range list {
		out[a.Attr.Type&^uint16(syscall.NLA_F_NESTED)] = a.Value
	}
	return out, err
}

// ipEncap is the tunnel encapsulation of a route through the overlay link. It implements netlink.Encap.
type ipEncap struct {
	id       uint64
	from, to netip.Addr
}

const encapAttrID, encapAttrDst, encapAttrSrc = 1, 2, 3 // LWTUNNEL_IP_…

// Type returns the type of IP encapsulation.
func (e *ipEncap) Type() int { return nl.LWTUNNEL_ENCAP_IP }

// Encode returns the netlink attributes of the encapsulation.
func (e *ipEncap) Encode() ([]byte, error) {
	var out []byte
	for _, a := range []*nl.RtAttr{
		nl.NewRtAttr(encapAttrID, binary.BigEndian.AppendUint64(nil, e.id)),
		nl.NewRtAttr(encapAttrDst, e.to.AsSlice()), nl.NewRtAttr(encapAttrSrc, e.from.AsSlice()),
	} {
		out = append(out, a.Serialize()...)
	}
	return out, nil
}

// Decode is not supported. Routes are read by readPeerRoutes instead.
func (e *ipEncap) Decode([]byte) error { return errors.ErrUnsupported }

// String describes the tunnel's destination.
func (e *ipEncap) String() string { return fmt.Sprintf("tunnel to %s", e.to) }

// Equal reports whether other is the same encapsulation.
func (e *ipEncap) Equal(other netlink.Encap) bool {
	o, ok := other.(*ipEncap)
	return ok && *o == *e
}

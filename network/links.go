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

// Packets to pods of other nodes go through one link, each wrapped into one between the nodes (VXLAN-GPE: plain IP
// packets, so that there are no hardware addresses to know). To which node is part of the route.

const (
	overlayLink = "drover0"
	overlayID   = 88 // of the pod network, should other wrapped packets come in at overlayPort
)

// way is how the pods of another node are reached.
type way struct {
	host   netip.Addr
	mtu    int // of packets that arrive whole
	sealed bool
}

// ways are the ways to other nodes, each by the first address of the node's pods. A node that may not get plaintext and
// cannot get ciphertext has none, so connections to it are refused.
func ways(cfg Config, table *state.NetTable, seals bool) map[netip.Addr]way {
	out := make(map[netip.Addr]way, len(table.Nodes))
	for _, n := range table.Nodes {
		if cfg.Routed || n.Number == cfg.Number {
			continue
		}
		switch pods := state.PodAddr(cfg.Range, n.Number, 0); {
		case cfg.plaintextWith(table, &n):
			out[pods] = way{host: n.HostIP, mtu: cfg.mtuTo(&n, state.OverlayOverhead)}
		case seals && n.Key != "":
			out[pods] = way{mtu: cfg.mtuTo(&n, state.EncryptionOverhead), sealed: true} // the link knows the host
		}
	}
	return out
}

// reach makes the routes to other nodes equal to what the table says. n.mu is held.
func (n *Network) reach() error {
	if n.ways == nil {
		have, err := n.openOverlay()
		if err != nil {
			return fmt.Errorf("open the link to other nodes: %w", err)
		}
		n.ways = have
	}
	if n.sealed != nil {
		if err := n.sealed.meet(n.cfg, n.table); err != nil {
			return err
		}
	}
	want := ways(n.cfg, n.table, n.sealed != nil)
	for pods, w := range want {
		if n.ways[pods] == w {
			continue
		}
		if err := n.host.RouteReplace(n.route(pods, w)); err != nil {
			return fmt.Errorf("route to the pods of another node at %s: %w", pods, err)
		}
		n.ways[pods] = w
	}
	for pods, w := range n.ways {
		if _, ok := want[pods]; ok {
			continue
		}
		if err := n.host.RouteDel(n.route(pods, w)); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove the route to the pods of another node at %s: %w", pods, err)
		}
		delete(n.ways, pods)
	}
	return nil
}

func (n *Network) route(pods netip.Addr, w way) *netlink.Route {
	r := &netlink.Route{LinkIndex: n.overlay, Scope: netlink.SCOPE_LINK, MTU: w.mtu, Dst: n.cfg.podsOf(pods)}
	if w.sealed {
		r.LinkIndex = n.sealed.link
	} else {
		r.Encap = &wrapping{id: overlayID, from: n.cfg.HostIP, to: w.host}
	}
	return r
}

// openOverlay makes the link, or finds it with its routes.
func (n *Network) openOverlay() (map[netip.Addr]way, error) {
	if n.cfg.Routed {
		return map[netip.Addr]way{}, nil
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
	have, err := readWays(n.overlay, false)
	if err != nil || n.sealed == nil {
		return have, err
	}
	others, err := readWays(n.sealed.link, true)
	maps.Copy(have, others)
	return have, err
}

// addOverlay makes the link; the library has no word for plain IP packets.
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

// readWays reads the routes of the link; the library skips what they wrap packets into.
func readWays(link int, sealed bool) (map[netip.Addr]way, error) {
	req := nl.NewNetlinkRequest(unix.RTM_GETROUTE, unix.NLM_F_DUMP)
	req.AddData(&nl.RtMsg{RtMsg: unix.RtMsg{Family: unix.AF_INET}})
	routes, err := req.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWROUTE)
	if err != nil {
		return nil, err
	}
	have := map[netip.Addr]way{}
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
		wrap, err := attributes(a[unix.RTA_ENCAP])
		if err != nil {
			return nil, err
		}
		w := way{sealed: sealed}
		w.host, _ = netip.AddrFromSlice(wrap[wrapTo])
		if mtu := metrics[unix.RTAX_MTU]; len(mtu) == 4 {
			w.mtu = int(binary.NativeEndian.Uint32(mtu))
		}
		if pods, ok := netip.AddrFromSlice(a[unix.RTA_DST]); ok {
			have[pods] = w
		}
	}
	return have, nil
}

func attributes(b []byte) (map[uint16][]byte, error) {
	list, err := nl.ParseRouteAttr(b)
	out := make(map[uint16][]byte, len(list))
	for _, a := range list {
		out[a.Attr.Type&^uint16(syscall.NLA_F_NESTED)] = a.Value
	}
	return out, err
}

// wrapping is how a route sends packets through the link.
type wrapping struct {
	id       uint64
	from, to netip.Addr
}

const wrapID, wrapTo, wrapFrom = 1, 2, 3 // LWTUNNEL_IP_…

// Type is that of encapsulation into IP.
func (w *wrapping) Type() int { return nl.LWTUNNEL_ENCAP_IP }

// Encode writes it for the kernel.
func (w *wrapping) Encode() ([]byte, error) {
	var out []byte
	for _, a := range []*nl.RtAttr{
		nl.NewRtAttr(wrapID, binary.BigEndian.AppendUint64(nil, w.id)),
		nl.NewRtAttr(wrapTo, w.to.AsSlice()), nl.NewRtAttr(wrapFrom, w.from.AsSlice()),
	} {
		out = append(out, a.Serialize()...)
	}
	return out, nil
}

// Decode is never asked: see readWays.
func (w *wrapping) Decode([]byte) error { return errors.ErrUnsupported }

// String says where packets go.
func (w *wrapping) String() string { return fmt.Sprintf("wrapped to %s", w.to) }

// Equal compares.
func (w *wrapping) Equal(e netlink.Encap) bool {
	o, ok := e.(*wrapping)
	return ok && *o == *w
}

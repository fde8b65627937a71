package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/state"
)

// claim makes this the only pod network of the machine: two agents would undo each other's work. The name is one that
// network namespaces have for themselves, and goes when the process ends.
func claim() (net.Listener, error) {
	l, err := net.Listen("unix", "@drover/network")
	if errors.Is(err, unix.EADDRINUSE) {
		return nil, errors.New("another agent on this machine has its pod network: one machine can have one")
	}
	return l, err
}

// FreeRange is a range for a new cluster of which this machine reaches no part elsewhere: the usual one if it can be,
// and also when none is free, so that the nodes say why.
func FreeRange(routed bool) string {
	for _, pods := range []string{state.DefaultPodRange, "10.192.0.0/10", "172.20.0.0/14", "198.18.0.0/15"} {
		if checkRange(&netlink.Handle{}, netip.MustParsePrefix(pods), routed) == nil {
			return pods
		}
	}
	return state.DefaultPodRange
}

// checkRange refuses a range of which the machine reaches a part elsewhere already. Where the network between the nodes
// knows the ways to pods, this machine may have some, too: only the addresses that its own links have count.
func checkRange(host *netlink.Handle, pods netip.Prefix, routed bool) error {
	routes, err := host.RouteList(nil, netlink.FAMILY_V4)
	if err != nil {
		return fmt.Errorf("read the machine's routes: %w", err)
	}
	for _, r := range routes {
		if r.Dst == nil || routed && r.Protocol != unix.RTPROT_KERNEL {
			continue
		}
		addr, _ := netip.AddrFromSlice(r.Dst.IP.To4())
		bits, _ := r.Dst.Mask.Size()
		dst := netip.PrefixFrom(addr, bits)
		if bits == 0 || dst == pods || !dst.Overlaps(pods) {
			continue
		}
		link, err := host.LinkByIndex(r.LinkIndex)
		if err != nil {
			return fmt.Errorf("read the link of the machine's route to %s: %w", dst, err)
		}
		if name := link.Attrs().Name; name != overlayLink && !podLinkName.MatchString(name) {
			return fmt.Errorf("the pod network's range %s has addresses of another network that this machine reaches: "+
				"%s by link %s; a new cluster takes another one from its configuration, network { range = … }",
				pods, dst, name)
		}
	}
	return nil
}

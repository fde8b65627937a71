package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Hold adds a floating IP to the link that has the address hostIP, and announces it with gratuitous ARP. Calling it
// again repeats the announcement.
func Hold(floating, hostIP netip.Addr) error {
	link, err := linkOf(hostIP)
	if err != nil {
		return err
	}
	err = netlink.AddrAdd(link, &netlink.Addr{IPNet: singleIPNet(floating)})
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add %s to link %s: %w", floating, link.Attrs().Name, err)
	}
	if link.Attrs().Flags&net.FlagLoopback != 0 {
		return nil // a loopback link has no neighbors
	}
	if err := announce(floating, link); err != nil {
		return fmt.Errorf("send gratuitous ARP on link %s for %s: %w", link.Attrs().Name, floating, err)
	}
	return nil
}

// Holds reports whether this machine has the floating IP.
func Holds(floating netip.Addr) bool {
	_, err := linkOf(floating)
	return err == nil
}

// GiveUp removes a floating IP from this machine. It does nothing if the machine does not have the address.
func GiveUp(floating netip.Addr) error {
	link, err := linkOf(floating)
	if err != nil {
		return nil
	}
	err = netlink.AddrDel(link, &netlink.Addr{IPNet: singleIPNet(floating)})
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove %s from link %s: %w", floating, link.Attrs().Name, err)
	}
	return nil
}

func linkOf(a netip.Addr) (netlink.Link, error) {
	all, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("list this machine's addresses: %w", err)
	}
	for _, addr := range all {
		if ip, _ := netip.AddrFromSlice(addr.IP.To4()); ip == a {
			return netlink.LinkByIndex(addr.LinkIndex)
		}
	}
	return nil, fmt.Errorf("this machine does not have the address %s", a)
}

// announce sends a gratuitous ARP request, which updates the ARP caches of neighbors that know the address.
func announce(a netip.Addr, link netlink.Link) error {
	const protocol = unix.ETH_P_ARP<<8&0xff00 | unix.ETH_P_ARP>>8 // in network byte order
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	mac := link.Attrs().HardwareAddr
	broadcast := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	if len(mac) != len(broadcast) {
		return fmt.Errorf("the link has no Ethernet address")
	}
	packet := []byte{0, 1, 8, 0, 6, 4, 0, 1} // Ethernet, IPv4, their address sizes, request
	for _, part := range [][]byte{mac, a.AsSlice(), make([]byte, 6), a.AsSlice()} {
		packet = append(packet, part...)
	}
	to := &unix.SockaddrLinklayer{Protocol: protocol, Ifindex: link.Attrs().Index, Halen: 6}
	copy(to.Addr[:], broadcast)
	return unix.Sendto(fd, packet, 0, to)
}

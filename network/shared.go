package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Hold has this machine answer for an address that nodes share, on the link that has another address, and tells its
// neighbours. Again tells them again.
func Hold(shared, beside netip.Addr) error {
	link, err := linkOf(beside)
	if err != nil {
		return err
	}
	err = netlink.AddrAdd(link, &netlink.Addr{IPNet: host(shared)})
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add %s to link %s: %w", shared, link.Attrs().Name, err)
	}
	if link.Attrs().Flags&net.FlagLoopback != 0 {
		return nil // it has no neighbours
	}
	if err := announce(shared, link); err != nil {
		return fmt.Errorf("tell the neighbours of link %s who has %s: %w", link.Attrs().Name, shared, err)
	}
	return nil
}

// Holds reports whether this machine has an address.
func Holds(shared netip.Addr) bool {
	_, err := linkOf(shared)
	return err == nil
}

// GiveUp has it answer no more. Without the address it does nothing.
func GiveUp(shared netip.Addr) error {
	link, err := linkOf(shared)
	if err != nil {
		return nil
	}
	err = netlink.AddrDel(link, &netlink.Addr{IPNet: host(shared)})
	if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("remove %s from link %s: %w", shared, link.Attrs().Name, err)
	}
	return nil
}

func linkOf(a netip.Addr) (netlink.Link, error) {
	all, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("list this machine's addresses: %w", err)
	}
	for _, own := range all {
		if ip, _ := netip.AddrFromSlice(own.IP.To4()); ip == a {
			return netlink.LinkByIndex(own.LinkIndex)
		}
	}
	return nil, fmt.Errorf("this machine has no address %s", a)
}

// announce sends a gratuitous ARP request: neighbours that know the address take over whose it is now.
func announce(a netip.Addr, link netlink.Link) error {
	const protocol = unix.ETH_P_ARP<<8&0xff00 | unix.ETH_P_ARP>>8 // as it is on the wire
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	mac := link.Attrs().HardwareAddr
	everybody := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	if len(mac) != len(everybody) {
		return fmt.Errorf("it has no hardware address")
	}
	packet := []byte{0, 1, 8, 0, 6, 4, 0, 1} // Ethernet, IPv4, their sizes, a request
	for _, part := range [][]byte{mac, a.AsSlice(), make([]byte, 6), a.AsSlice()} {
		packet = append(packet, part...)
	}
	to := &unix.SockaddrLinklayer{Protocol: protocol, Ifindex: link.Attrs().Index, Halen: 6}
	copy(to.Addr[:], everybody)
	return unix.Sendto(fd, packet, 0, to)
}

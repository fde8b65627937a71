package hostports

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
)

// HolderUser is the UID that package portholder runs its process as, and gives its sockets to. It follows tunnel.User.
const HolderUser = 0x70000055

// Port is a port of the machine, on any address.
type Port struct {
	Number   int
	Protocol string // "tcp" or "udp"
}

// String returns the port in firewall notation, such as "80/tcp".
func (p Port) String() string { return fmt.Sprintf("%d/%s", p.Number, p.Protocol) }

// parsePort parses a number and a protocol.
func parsePort(text, separator string) (p Port, ok bool) {
	digits, protocol, _ := strings.Cut(text, separator)
	number, err := strconv.Atoi(digits)
	return Port{number, protocol}, err == nil && (protocol == "tcp" || protocol == "udp")
}

// WebPorts returns the ports that the ingress opens unless entry points replace them.
func WebPorts() []Port { return []Port{{80, "tcp"}, {443, "tcp"}} }

// Socket is a listening TCP socket or an unconnected UDP socket.
type Socket struct {
	Port  Port
	Addr  netip.Addr
	Inode string
}

// Blocks reports whether the socket keeps another from listening on its port at addr, which is invalid for all
// addresses.
func (s Socket) Blocks(addr netip.Addr) bool {
	return !addr.IsValid() || s.Addr.IsUnspecified() || s.Addr == addr
}

// Listening returns the sockets of both address families that wait for clients of a protocol. Those that only hold a
// published port do not.
func Listening(protocol string) ([]Socket, error) {
	v4, err := readTable(protocol, protocol)
	if err != nil {
		return nil, fmt.Errorf("list the machine's %s sockets: %w", protocol, err)
	}

	v6, err := readTable(protocol, protocol+"6")
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the file is absent without IPv6
		return nil, fmt.Errorf("list the machine's %s sockets: %w", protocol, err)
	}
	return append(v4, v6...), nil
}

// ListeningPorts returns the ports of all results of Listening, in ascending order.
func ListeningPorts() (ports []Port, err error) {
	for _, protocol := range []string{"tcp", "udp"} {
		sockets, err := Listening(protocol)
		if err != nil {
			return nil, err
		}
		for _, s := range sockets {
			ports = append(ports, s.Port)
		}
	}

	slices.SortFunc(ports, comparePorts)
	return slices.Compact(ports), nil
}

func comparePorts(a, b Port) int {
	return cmp.Or(a.Number-b.Number, cmp.Compare(a.Protocol, b.Protocol))
}

func readTable(protocol, name string) (all []Socket, err error) {
	const listening, unconnected = "0A", "07"

	file, err := os.Open("/proc/thread-self/net/" + name)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	holder := strconv.Itoa(HolderUser)
	lines := bufio.NewScanner(file)
	lines.Scan() // the header
	for lines.Scan() {
		// sl local_address rem_address st tx_queue:rx_queue tr:tm->when retrnsmt uid timeout inode …
		f := strings.Fields(lines.Text())
		if len(f) < 10 || (protocol == "udp" && f[3] != unconnected) {
			continue
		}
		if protocol == "tcp" && f[3] != listening {
			break // the kernel lists the listeners first, and a busy machine has many connections
		}

		if local, ok := parseAddr(f[1]); ok && f[7] != holder {
			all = append(all, Socket{Port{int(local.Port()), protocol}, local.Addr(), f[9]})
		}
	}
	return all, lines.Err()
}

// parseAddr parses an address in /proc/net: hexadecimal 32-bit words in native byte order.
func parseAddr(text string) (netip.AddrPort, bool) {
	host, port, _ := strings.Cut(text, ":")
	var raw []byte
	for i := 0; i+8 <= len(host); i += 8 {
		word, err := strconv.ParseUint(host[i:i+8], 16, 32)
		if err != nil {
			return netip.AddrPort{}, false
		}
		raw = binary.NativeEndian.AppendUint32(raw, uint32(word))
	}

	addr, ok := netip.AddrFromSlice(raw)
	n, err := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(addr.Unmap(), uint16(n)), ok && err == nil
}

// Exposure is a port at which the machine accepts traffic.
type Exposure struct {
	Addr  netip.Addr
	Port  Port
	Owner string // what gets the traffic, such as a program's name; "" if unknown
}

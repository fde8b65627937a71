package network

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// listenerPollInterval is how often the host's listening sockets are read while any port of the node is redirected. The
// kernel sends no notification for new sockets.
const listenerPollInterval = 250 * time.Millisecond

// listener is a listening socket of a host process. Its address is unspecified if it listens on all addresses.
type listener struct {
	protocol string // "tcp" or "udp"
	addr     netip.AddrPort
}

// exemptHostPorts excludes the ports that host processes listen on from redirection, and returns them in the form
// "22/tcp". A process that listens only on the loopback keeps that address. Its port is not returned, because it is
// still redirected for all other clients.
func (d *desiredState) exemptHostPorts(cfg Config, listeners []listener) (busy []string) {
	for _, port := range cfg.AgentPorts { // even before the agent listens on them
		wildcard := netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(port))
		listeners = append(listeners, listener{"tcp", wildcard}, listener{"udp", wildcard})
	}
	found := map[string]bool{}
	for _, l := range listeners {
		for _, ip := range d.redirected[l.addr.Port()] {
			if !l.addr.Addr().IsUnspecified() && l.addr.Addr() != ip {
				continue
			}
			set := setHostPrefix + l.protocol
			d.sets[set] = append(d.sets[set], setKey(newHostPort(ip, int(l.addr.Port())).bytes()))
			if !ip.IsLoopback() || ip == cfg.HostIP {
				found[fmt.Sprintf("%d/%s", l.addr.Port(), l.protocol)] = true
			}
		}
	}
	sortSets(d.sets)
	return slices.Sorted(maps.Keys(found))
}

// absentListeners returns a listener for each published port that belongs to another program, so that the program's
// clients do not reach a pod while it is stopped. n.mu must be held.
func (n *Network) absentListeners() (all []listener) {
	if n.cfg.Reserved == nil {
		return nil
	}

	for _, p := range n.pods {
		for _, port := range p.Ports {
			addr := netip.AddrPortFrom(n.cfg.publishedAt(port), uint16(port.HostPort))
			for _, protocol := range []string{"tcp", "udp"} {
				if n.cfg.Reserved(protocol, addr) {
					all = append(all, listener{protocol, netip.AddrPortFrom(netip.IPv4Unspecified(), addr.Port())})
				}
			}
		}
	}
	return all
}

// ReservationsChanged makes Run apply the current results of Config.Reserved.
func (n *Network) ReservationsChanged() { n.requestSync() }

// hostListeners returns the listeners on the given ports in the node's network namespace, in a stable order.
func hostListeners(ports map[uint16][]netip.Addr) (all []listener, err error) {
	if len(ports) == 0 {
		return nil, nil
	}
	for _, protocol := range []string{"tcp", "udp"} {
		found, err := listenersOf(protocol)
		if err != nil {
			return nil, fmt.Errorf("list the host's %s sockets: %w", protocol, err)
		}
		for _, addr := range found {
			if ports[addr.Port()] != nil {
				all = append(all, listener{protocol, netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())})
			}
		}
	}
	slices.SortFunc(all, func(a, b listener) int {
		return cmp.Or(cmp.Compare(a.protocol, b.protocol), a.addr.Compare(b.addr))
	})
	return slices.Compact(all), nil
}

// listenersOf returns the addresses of the host's listening sockets of a protocol.
func listenersOf(protocol string) ([]netip.AddrPort, error) {
	found, err := diagListeners(protocol)
	if err != nil { // the kernel lacks the module; /proc is slower because it also lists every connection
		return procListeners(protocol)
	}
	return found, nil
}

// listenState returns the number of a protocol and the state of its listening sockets.
func listenState(protocol string) (number byte, state int) {
	const unconnected = 7
	if protocol == "udp" {
		return unix.IPPROTO_UDP, unconnected
	}
	return unix.IPPROTO_TCP, tcpListen
}

// diagListeners lists the listening sockets with sock_diag(7). It runs several times a second, so it avoids the netlink
// library, which costs more than the kernel's search.
func diagListeners(protocol string) ([]netip.AddrPort, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_INET_DIAG)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(fd) }()

	number, state := listenState(protocol)
	if number == unix.IPPROTO_TCP {
		const getSock = 18       // TCPDIAG_GETSOCK, which covers both address families in one search
		body := make([]byte, 60) // inet_diag_req
		binary.NativeEndian.PutUint32(body[52:], 1<<state)
		return dumpSockets(fd, getSock, body)
	}

	body := make([]byte, 56) // inet_diag_req_v2
	body[0], body[1] = unix.AF_INET, number
	binary.NativeEndian.PutUint32(body[4:], 1<<state)
	v4, err := dumpSockets(fd, nl.SOCK_DIAG_BY_FAMILY, body)
	if err != nil {
		return nil, err
	}
	body[0] = unix.AF_INET6
	v6, err := dumpSockets(fd, nl.SOCK_DIAG_BY_FAMILY, body)
	return append(v4, v6...), err
}

// dumpSockets sends a sock_diag request, and returns the local addresses in the response.
func dumpSockets(fd, kind int, body []byte) (all []netip.AddrPort, err error) {
	req := nl.NewNetlinkRequest(kind, unix.NLM_F_DUMP)
	req.AddRawData(body)
	if _, err := unix.Write(fd, req.Serialize()); err != nil {
		return nil, err
	}

	var buf [8 << 10]byte // the kernel sends more at once only to a reader that has offered more
	for {
		n, err := unix.Read(fd, buf[:])
		if err != nil {
			return nil, err
		}
		for b := buf[:n]; len(b) > 0; {
			size := int(uint32Of(b)+3) &^ 3
			if size < unix.SizeofNlMsghdr || size > len(b) {
				return nil, unix.EBADMSG
			}
			m := b[unix.SizeofNlMsghdr:size]
			if t := binary.NativeEndian.Uint16(b[4:]); t == unix.NLMSG_DONE || t == unix.NLMSG_ERROR {
				if code := int32(uint32Of(m)); code < 0 {
					return nil, unix.Errno(-code)
				}
				return all, nil
			}

			ip := addrOf(m[8:24]) // inet_diag_msg
			if m[0] == unix.AF_INET {
				ip = addrOf(m[8:12])
			}
			all, b = append(all, netip.AddrPortFrom(ip, binary.BigEndian.Uint16(m[4:]))), b[size:]
		}
	}
}

func procListeners(protocol string) (all []netip.AddrPort, err error) {
	_, state := listenState(protocol)
	for _, name := range []string{protocol, protocol + "6"} {
		f, err := os.Open("/proc/thread-self/net/" + name)
		if name != protocol && errors.Is(err, fs.ErrNotExist) {
			break // no IPv6
		} else if err != nil {
			return nil, err
		}
		lines := bufio.NewScanner(f)
		for lines.Scan() {
			if fields := strings.Fields(lines.Text()); len(fields) > 3 && fields[3] == fmt.Sprintf("%02X", state) {
				all = append(all, parseProcAddr(fields[1]))
			}
		}
		if err := errors.Join(lines.Err(), f.Close()); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// parseProcAddr parses an address such as 0100007F:0016, whose IP consists of 32-bit words in native byte order.
func parseProcAddr(text string) netip.AddrPort {
	address, port, _ := strings.Cut(text, ":")
	b, _ := hex.DecodeString(address)
	for i := 0; i+4 <= len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	ip, _ := netip.AddrFromSlice(b)
	n, _ := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(ip, uint16(n))
}

// listenersChanged reports whether a host process has started or stopped listening on a redirected port.
func (n *Network) listenersChanged() bool {
	n.mu.Lock()
	ports, previous := n.redirected, n.listeners
	n.mu.Unlock()
	current, err := hostListeners(ports)
	return err != nil || !slices.Equal(previous, current)
}

// BusyPorts returns the ingress ports and published ports that are not redirected because a host process listens on
// them or has reserved them, such as "22/tcp".
func (n *Network) BusyPorts() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.busy
}

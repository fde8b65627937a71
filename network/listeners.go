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

// listenersEvery is how often the host's listening sockets are read while any port of the node is redirected. The
// kernel does not announce new ones.
const listenersEvery = 250 * time.Millisecond

// listener is a socket of a host process. Its address is unspecified if it listens on all.
type listener struct {
	protocol string // "tcp" or "udp"
	at       netip.AddrPort
}

// exempt keeps the ports that host processes listen on from being redirected, and returns them as "22/tcp". A process
// that listens only on the loopback keeps that address, and is not returned: the port is served to everybody else.
func (w *wanted) exempt(cfg Config, listeners []listener) (busy []string) {
	for _, port := range cfg.AgentPorts { // also while the agent starts
		at := netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(port))
		listeners = append(listeners, listener{"tcp", at}, listener{"udp", at})
	}
	found := map[string]bool{}
	for _, l := range listeners {
		for _, ip := range w.opened[l.at.Port()] {
			if !l.at.Addr().IsUnspecified() && l.at.Addr() != ip {
				continue
			}
			set := setHostPrefix + l.protocol
			w.sets[set] = append(w.sets[set], member(at(ip, int(l.at.Port())).bytes()))
			if !ip.IsLoopback() || ip == cfg.HostIP {
				found[fmt.Sprintf("%d/%s", l.at.Port(), l.protocol)] = true
			}
		}
	}
	order(w.sets)
	return slices.Sorted(maps.Keys(found))
}

// hostListeners returns the listeners at some ports in the node's own network namespace, in a stable order.
func hostListeners(ports map[uint16][]netip.Addr) (all []listener, err error) {
	if len(ports) == 0 {
		return nil, nil
	}
	for _, protocol := range []string{"tcp", "udp"} {
		found, err := diagListeners(protocol)
		if err != nil { // the kernel lacks the module; the files list every connection, too, and are slower
			found, err = procListeners(protocol)
		}
		if err != nil {
			return nil, fmt.Errorf("list the host's %s sockets: %w", protocol, err)
		}
		for _, at := range found {
			if ports[at.Port()] != nil {
				all = append(all, listener{protocol, netip.AddrPortFrom(at.Addr().Unmap(), at.Port())})
			}
		}
	}
	slices.SortFunc(all, func(a, b listener) int {
		return cmp.Or(cmp.Compare(a.protocol, b.protocol), a.at.Compare(b.at))
	})
	return slices.Compact(all), nil
}

// listening returns the number of a protocol, and the state of its sockets that accept packets from anybody.
func listening(protocol string) (number byte, state int) {
	const unconnected = 7
	if protocol == "udp" {
		return unix.IPPROTO_UDP, unconnected
	}
	return unix.IPPROTO_TCP, tcpListen
}

func diagListeners(protocol string) (all []netip.AddrPort, err error) {
	number, state := listening(protocol)
	for family, size := range map[byte]int{unix.AF_INET: 4, unix.AF_INET6: 16} {
		body := make([]byte, 56) // inet_diag_req_v2
		body[0], body[1] = family, number
		binary.NativeEndian.PutUint32(body[4:], 1<<state)
		q := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
		q.AddRawData(body)
		found, err := q.Execute(unix.NETLINK_INET_DIAG, 0)
		if err != nil {
			return nil, err
		}
		for _, s := range found { // inet_diag_msg
			ip, _ := netip.AddrFromSlice(s[8 : 8+size])
			all = append(all, netip.AddrPortFrom(ip, binary.BigEndian.Uint16(s[4:])))
		}
	}
	return all, nil
}

func procListeners(protocol string) (all []netip.AddrPort, err error) {
	_, state := listening(protocol)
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
				all = append(all, procAddress(fields[1]))
			}
		}
		if err := errors.Join(lines.Err(), f.Close()); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// procAddress reads 0100007F:0016, whose address is in 32-bit words of the machine's byte order.
func procAddress(text string) netip.AddrPort {
	address, port, _ := strings.Cut(text, ":")
	b, _ := hex.DecodeString(address)
	for i := 0; i+4 <= len(b); i += 4 {
		binary.NativeEndian.PutUint32(b[i:], binary.BigEndian.Uint32(b[i:]))
	}
	ip, _ := netip.AddrFromSlice(b)
	n, _ := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(ip, uint16(n))
}

// listenersChanged reports whether a host process has begun or ceased to listen on a port that is redirected.
func (n *Network) listenersChanged() bool {
	n.mu.Lock()
	ports, was := n.opened, n.listeners
	n.mu.Unlock()
	now, err := hostListeners(ports)
	return err != nil || !slices.Equal(was, now)
}

// BusyPorts are the ingress ports and published ports that are not redirected because a host process listens on them,
// such as "22/tcp".
func (n *Network) BusyPorts() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.busy
}

package network

import (
	"encoding/binary"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Called reports whether TCP connections at ports wait for a program to accept them, to read what they say, or to say
// anything at all, in the network namespace at path, "" for the node's own. A program that ends turns them away, also
// one that ends well: Go's HTTP server answers no request that it has not read by then.
func Called(path string, ports []int) (yes bool, err error) {
	at := netns.None()
	if path != "" {
		if at, err = netns.GetFromPath(path); err != nil {
			return false, fmt.Errorf("open the network namespace at %s: %w", path, err)
		}
		defer at.Close()
	}
	socket, err := nl.GetNetlinkSocketAt(at, netns.None(), unix.NETLINK_INET_DIAG)
	if err != nil {
		return false, fmt.Errorf("ask the kernel for its sockets: %w", err)
	}
	defer socket.Close()
	for _, port := range ports {
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			q := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
			q.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_INET_DIAG: {Socket: socket}}
			q.AddRawData(socketsAt(family, port))
			found, err := q.Execute(unix.NETLINK_INET_DIAG, 0)
			if err != nil {
				return false, fmt.Errorf("list the sockets at port %d: %w", port, err)
			}
			for _, s := range found { // inet_diag_msg
				queued := binary.NativeEndian.Uint32(s[56:]) // connections, or bytes
				if queued > 0 || s[1] == tcpEstablished && !answered(s[72:]) {
					return true, nil
				}
			}
		}
	}
	return false, nil
}

// States of a socket, as the kernel has them.
const (
	tcpEstablished = 1
	tcpListen      = 10
)

// inetDiagInfo is the attribute of a socket that has its tcp_info.
const inetDiagInfo = 2

// answered reports whether a program has said anything on a connection, by the attributes of its socket.
func answered(attributes []byte) bool {
	const bytesAcked = 120 // in tcp_info
	list, err := nl.ParseRouteAttr(attributes)
	for _, a := range list {
		if err == nil && a.Attr.Type == inetDiagInfo && len(a.Value) >= bytesAcked+8 {
			return binary.NativeEndian.Uint64(a.Value[bytesAcked:]) > 0
		}
	}
	return true // nobody knows
}

// socketsAt asks for the TCP sockets of a family at a port of their own: inet_diag_req_v2.
func socketsAt(family byte, port int) []byte {
	q := make([]byte, 56)
	q[0] = family
	q[1] = unix.IPPROTO_TCP
	q[2] = 1 << (inetDiagInfo - 1)
	binary.NativeEndian.PutUint32(q[4:], 1<<tcpListen|1<<tcpEstablished)
	binary.BigEndian.PutUint16(q[8:], uint16(port))
	return q
}

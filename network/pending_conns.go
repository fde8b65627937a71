package network

import (
	"encoding/binary"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Called reports whether any TCP connection on the given ports is pending: it has not been accepted, has unread data,
// or has not received any response yet. It inspects the network namespace at path, or the node's namespace if path is
// empty.
//
// A process drops such connections when it exits, even gracefully: Go's HTTP server does not respond to a request that
// it has not read before shutdown.
func Called(path string, ports []int) (pending bool, err error) {
	ns := netns.None()
	if path != "" {
		if ns, err = netns.GetFromPath(path); err != nil {
			return false, fmt.Errorf("open the network namespace at %s: %w", path, err)
		}
		defer ns.Close()
	}
	socket, err := nl.GetNetlinkSocketAt(ns, netns.None(), unix.NETLINK_INET_DIAG)
	if err != nil {
		return false, fmt.Errorf("open a socket diagnostics connection: %w", err)
	}
	defer socket.Close()
	for _, port := range ports {
		for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
			req := nl.NewNetlinkRequest(nl.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP)
			req.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_INET_DIAG: {Socket: socket}}
			req.AddRawData(socketDiagRequest(family, port))
			found, err := req.Execute(unix.NETLINK_INET_DIAG, 0)
			if err != nil {
				return false, fmt.Errorf("list the sockets on port %d: %w", port, err)
			}
			for _, s := range found { // inet_diag_msg
				queued := binary.NativeEndian.Uint32(s[56:]) // connections for a listener, bytes otherwise
				if queued > 0 || s[1] == tcpEstablished && !hasSentData(s[72:]) {
					return true, nil
				}
			}
		}
	}
	return false, nil
}

// TCP socket states, as the kernel numbers them.
const (
	tcpEstablished = 1
	tcpListen      = 10
)

// inetDiagInfo is the socket attribute that holds tcp_info.
const inetDiagInfo = 2

// hasSentData reports whether the process has sent any data on a connection, given the attributes of its socket.
func hasSentData(attributes []byte) bool {
	const bytesAcked = 120 // offset in tcp_info
	list, err := nl.ParseRouteAttr(attributes)
	for _, a := range list {
		if err == nil && a.Attr.Type == inetDiagInfo && len(a.Value) >= bytesAcked+8 {
			return binary.NativeEndian.Uint64(a.Value[bytesAcked:]) > 0
		}
	}
	return true // unknown, so the connection does not count as pending
}

// socketDiagRequest returns an inet_diag_req_v2 for the TCP sockets of a family with the given local port.
func socketDiagRequest(family byte, port int) []byte {
	req := make([]byte, 56)
	req[0] = family
	req[1] = unix.IPPROTO_TCP
	req[2] = 1 << (inetDiagInfo - 1)
	binary.NativeEndian.PutUint32(req[4:], 1<<tcpListen|1<<tcpEstablished)
	binary.BigEndian.PutUint16(req[8:], uint16(port))
	return req
}

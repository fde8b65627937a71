package network

import (
	"context"
	"fmt"
	"net"

	"github.com/vishvananda/netns"

	"github.com/drover-io/drover/internal/host/thread"
)

// DialFrom opens a TCP connection from the network namespace at path. A host name is resolved by the node, to an IPv4
// address.
func DialFrom(ctx context.Context, path, addr string) (conn net.Conn, err error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	if err != nil {
		return nil, err
	}
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return nil, fmt.Errorf("open the network namespace at %s: %w", path, err)
	}
	defer ns.Close()
	thread.RunLocked(func() {
		if err = netns.Set(ns); err == nil { // for a single address, the socket is created on this thread
			conn, err = new(net.Dialer).DialContext(ctx, "tcp4", net.JoinHostPort(ips[0].Unmap().String(), port))
		}
	})
	return conn, err
}

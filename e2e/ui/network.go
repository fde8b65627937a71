package main

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"

	"github.com/hashicorp/memberlist"
)

// loopback is the network of agents with simulated containers. It connects every address outside the loopback range to
// one web server, so that the health checks of those containers pass and no connection leaves the host.
type loopback struct{ webServer string }

// Listen opens a TCP listener.
func (loopback) Listen(ctx context.Context, addr string) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp", addr)
}

// ListenLocal opens a Unix socket whose peers all count as root. Only its owner can enter the cluster's directory.
func (loopback) ListenLocal(ctx context.Context, path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "unix", path)
	return rootListener{l}, err
}

// Dial connects to a loopback address, or else to the web server.
func (n loopback) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if to, err := netip.ParseAddrPort(addr); err != nil || !to.Addr().IsLoopback() {
		addr = n.webServer
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// GossipTransport selects the default transport.
func (loopback) GossipTransport(string) (memberlist.Transport, error) { return nil, nil }

type rootListener struct{ net.Listener }

// Accept waits for the next connection.
func (l rootListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return rootConn{c}, err
}

type rootConn struct{ net.Conn }

// Rooted returns true.
func (rootConn) Rooted() bool { return true }

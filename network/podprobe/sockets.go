package podprobe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
)

const (
	// An attempt allows for two lost packets.
	connectTimeout        = 4 * time.Second
	queries, queryTimeout = 3, 1500 * time.Millisecond

	dnsPort = 53
	// closedPort is one on which hardly any task listens, so that only its kernel sees the probe.
	closedPort = 9
	// loopbackIndex is the index of lo in every network namespace.
	loopbackIndex = 1
)

var (
	errNoResponse = errors.New("no response")
	errRejected   = errors.New("a firewall rejected the connection")
	errNoRoute    = errors.New("this node has no route there")
)

// resolve succeeds if a DNS server answers for a domain from its own data.
func resolve(ctx context.Context, netNS string, server netip.AddrPort, domain string) error {
	conn, err := dialIn(ctx, netNS, &net.Dialer{}, "udp4", server)
	if err != nil {
		return err
	}
	defer conn.Close()

	client, query := &dns.Client{Timeout: queryTimeout}, new(dns.Msg).SetQuestion(dns.Fqdn(domain), dns.TypeA)
	for range queries {
		response, _, err := client.ExchangeWithConnContext(ctx, query, &dns.Conn{Conn: conn})
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			continue
		case err != nil:
			return withoutAddresses(err)
		case response.Rcode != dns.RcodeSuccess:
			return fmt.Errorf("the response is %s", dns.RcodeToString[response.Rcode])
		case !response.Authoritative:
			return errors.New("another DNS server responds")
		}
		return nil
	}
	return errNoResponse
}

// connect succeeds if an address accepts or resets a TCP connection. A network policy also resets it, and so does not
// count as a failure.
func connect(ctx context.Context, netNS string, to netip.Addr) error {
	// The node itself resets the connections to addresses that it has no route for.
	if routes, _ := netlink.RouteGet(to.AsSlice()); len(routes) > 0 && routes[0].LinkIndex == loopbackIndex {
		return errNoRoute
	}

	socket := -1 // outlives a failed dial
	dialer := &net.Dialer{Timeout: connectTimeout, Control: func(_, _ string, c syscall.RawConn) (err error) {
		controlErr := c.Control(func(fd uintptr) { socket, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
		return errors.Join(controlErr, err, unix.SetsockoptInt(socket, unix.IPPROTO_IP, unix.IP_RECVERR, 1))
	}}
	conn, err := dialIn(ctx, netNS, dialer, "tcp4", netip.AddrPortFrom(to, closedPort))
	if socket >= 0 {
		defer unix.Close(socket)
	}

	var netErr net.Error
	switch {
	case err == nil:
		_ = conn.Close() // nothing was written
		return nil
	case errors.Is(err, unix.ECONNREFUSED) && hasICMPError(socket):
		return errRejected
	case errors.Is(err, unix.ECONNREFUSED):
		return nil
	case errors.As(err, &netErr) && netErr.Timeout():
		return errNoResponse
	}
	return withoutAddresses(err)
}

// hasICMPError tells the "port unreachable" of a firewall's reject rule from a reset. Both cause ECONNREFUSED.
func hasICMPError(socket int) bool {
	_, _, _, _, err := unix.Recvmsg(socket, make([]byte, 1), nil, unix.MSG_ERRQUEUE|unix.MSG_DONTWAIT)
	return err == nil
}

// dialIn dials from the network namespace at path.
func dialIn(ctx context.Context, path string, d *net.Dialer, network string, to netip.AddrPort) (net.Conn, error) {
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return nil, fmt.Errorf("open the network namespace at %s: %w", path, err)
	}
	defer ns.Close()

	var conn net.Conn
	proc.RunLocked(func() {
		if err = netns.Set(ns); err == nil {
			conn, err = d.DialContext(ctx, network, to.String())
		}
	})
	return conn, err
}

// withoutAddresses reduces the error of a socket to its cause. A Result has the addresses.
func withoutAddresses(err error) error {
	var op *net.OpError
	var errno syscall.Errno
	if errors.As(err, &op) && errors.As(err, &errno) {
		return errno
	}
	return err
}

package gateway

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// The limits on redirected connections. The second leaves a part of a region's tunnels to other clients.
const maxRedirected, maxRedirectedPerClient = 1 << 15, 2048

// ServeRedirected serves the connections to service addresses and ingress TCP ports that the kernel has redirected to
// a socket, until ctx is canceled. It then waits for the open ones, and closes them when drainCtx is canceled.
func (g *Gateway) ServeRedirected(ctx, drainCtx context.Context, socket *net.TCPListener) error {
	return g.serveRedirected(ctx, drainCtx, socket, originalDestination)
}

func (g *Gateway) serveRedirected(
	ctx, drainCtx context.Context, socket *net.TCPListener, destination func(*net.TCPConn) (netip.AddrPort, error),
) error {
	var running sync.WaitGroup
	defer panics.Wait(&running)
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()

	var open limit.Counter[string] // by client, and in total for ""
	for {
		c, err := socket.AcceptTCP()
		if ctx.Err() != nil && err != nil {
			return nil
		} else if errors.As(err, new(syscall.Errno)) { // for example, no file descriptor is free
			_ = pause.For(ctx, 50*time.Millisecond)
			continue
		} else if err != nil {
			return err
		}

		running.Go(func() {
			defer g.panics.Recover(handlerName)
			defer c.Close()

			client := limit.Client(c.RemoteAddr().String())
			for key, share := range map[string]int{client: maxRedirectedPerClient, "": maxRedirected} {
				if !open.Acquire(key, share) {
					g.refusals.Add("failover connections", "", "client %s exceeds a limit of %d connections to "+
						"other regions", client, share)
					reset(c)
					return
				}
				defer open.Release(key)
			}

			to, err := destination(c)
			if err != nil || g.forward(drainCtx, c, to) != nil {
				reset(c)
			}
		})
	}
}

// forward connects a client to what it has addressed, until both are done or ctx is canceled.
func (g *Gateway) forward(ctx context.Context, client *net.TCPConn, to netip.AddrPort) error {
	backend, err := g.dialRedirected(ctx, to)
	if err != nil {
		return err
	}
	defer backend.Close()

	abort := func() {
		reset(client)
		reset(backend)
	}
	defer context.AfterFunc(ctx, abort)()
	relay := func(to, from net.Conn) {
		defer g.panics.Recover(handlerName)
		if _, err := io.Copy(to, from); err != nil || closeWrite(to) != nil {
			abort()
		}
	}

	var other sync.WaitGroup
	other.Go(func() { relay(backend, client) })
	relay(client, backend)
	other.Wait()
	return nil
}

// dialRedirected connects to a reachable endpoint, else to another region, else to an unreachable endpoint.
func (g *Gateway) dialRedirected(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	t := g.table.Load()
	f, selects := findFailover(t, to)
	if f == nil {
		return nil, errNoEndpoint
	}

	s := t.Service(f.Key())
	if t.Reaches(s.Endpoints, selects) { // the kernel's rules may be older than the table
		return g.dialEndpoint(ctx, t, f.Key(), selects)
	}
	if c, err := g.Dial(ctx, f); err == nil {
		return c, nil
	}

	// The kernel has not applied the network policies of groups without a failover.
	return g.dialEndpoint(ctx, t, f.Key(), func(e *state.Endpoint) bool {
		if !selects(e) || s.Catalog == nil || e.Details >= len(s.Catalog.Details) {
			return false
		}
		d := &s.Catalog.Details[e.Details]
		return d.JobID == f.JobID && d.Group == f.Group
	})
}

// findFailover returns the failover for a service address or an ingress TCP port, and a selector of the local endpoints
// that take precedence. It returns nil for any other address.
func findFailover(t *state.NetTable, to netip.AddrPort) (found *state.NetFailover, selects func(*state.Endpoint) bool) {
	if t.Regions == nil || !t.Range.Addr().Is4() {
		return nil, nil
	}

	isNode := func(n state.NetNode) bool { return n.HostIP == to.Addr() || n.Holds == to.Addr() }
	for i := range t.Regions.Failovers {
		f := &t.Regions.Failovers[i]
		s := t.Service(f.Key())
		if s == nil || s.OnDemand || found != nil && len(found.Regions) > 0 {
			continue
		}

		if to == netip.AddrPortFrom(state.ServiceAddr(t.Range, s.Number), uint16(f.Port)) {
			found, selects = f, listensOn(f.Port)
		}
		for _, p := range s.TCP {
			if p.Port == int(to.Port()) && f.Block.ServesPort(p) && slices.ContainsFunc(t.Nodes, isNode) {
				found, selects = f, func(e *state.Endpoint) bool { return e.ServesPort(p) }
			}
		}
	}
	return found, selects
}

// originalDestination returns the address of a connection before DNAT, or an error if it was not translated.
func originalDestination(c *net.TCPConn) (netip.AddrPort, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return netip.AddrPort{}, err
	}

	// The option is a sockaddr_in, for which there is no getter. It fits into the first field of this type.
	var option *unix.IPv6Mreq
	var optionErr error
	err = raw.Control(func(fd uintptr) {
		option, optionErr = unix.GetsockoptIPv6Mreq(int(fd), unix.SOL_IP, unix.SO_ORIGINAL_DST)
	})
	if err := errors.Join(err, optionErr); err != nil {
		return netip.AddrPort{}, err
	}

	sockaddr := option.Multiaddr
	to := netip.AddrPortFrom(netip.AddrFrom4([4]byte(sockaddr[4:8])), binary.BigEndian.Uint16(sockaddr[2:4]))
	if to.String() == c.LocalAddr().String() {
		return to, errors.New("the connection was not redirected")
	}
	return to, nil
}

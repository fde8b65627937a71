package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/regions/gateway"
	"github.com/drover-io/drover/state"
)

// regionNetwork is the listenAddr.network of the two TCP sockets for traffic between regions. They have the same port,
// and one of them usually listens on all addresses, so they need SO_REUSEPORT. That option also tells them from the
// socket of an entry point with this port.
const regionNetwork = "region"

// gatewayAddr returns the address at which other regions connect. A public address may be translated, so the socket
// listens on all addresses, like the ingress.
func (c *Config) gatewayAddr() listenAddr {
	return listenAddr{regionNetwork, netip.AddrPortFrom(c.Web, state.DefaultGatewayPort)}
}

// failoverAddr returns the address to which the kernel redirects connections that fail over.
func (c *Config) failoverAddr() listenAddr {
	return listenAddr{regionNetwork, netip.AddrPortFrom(c.Addr.Addr(), state.DefaultGatewayPort)}
}

// isGateway reports whether other regions must be able to connect to this node.
func (v *View) isGateway() bool {
	if v == nil || v.Table == nil || v.Table.Regions == nil || len(v.Table.Regions.Exports) == 0 {
		return false
	}

	i := slices.IndexFunc(v.Table.Nodes, func(n state.NetNode) bool { return n.ID == v.NodeID })
	if i < 0 {
		return false
	}
	_, ok := regions.GatewayAddr(v.Table, &v.Table.Nodes[i])
	return ok
}

// regionSockets returns the sockets that a View requires for traffic between regions.
func (c *Config) regionSockets(v View, open socketSet) (wanted []listenAddr) {
	if slices.Contains(v.Taken, state.DefaultGatewayPort) {
		return nil
	}
	stays := func(addr listenAddr) bool { return open[addr] != nil && (v.Table == nil || v.Old) }

	if v.isGateway() || stays(c.gatewayAddr()) {
		wanted = append(wanted, c.gatewayAddr())
	}

	// Without the DNS socket, the address may belong to another agent on this machine.
	hasFailovers := v.Table != nil && v.Table.Regions != nil && len(v.Table.Regions.Failovers) > 0
	if hasFailovers && open[c.dnsAddrs()[0]] != nil || stays(c.failoverAddr()) {
		wanted = append(wanted, c.failoverAddr())
	}
	return wanted
}

// regionSocketProblem returns why a socket for traffic between regions is not open, or "".
func (p *Process) regionSocketProblem(addr listenAddr) string {
	if slices.Contains(p.currentView().Taken, state.DefaultGatewayPort) {
		return fmt.Sprintf("an allocation is using port %d: stop it", state.DefaultGatewayPort)
	}
	if err := p.listenFailures[addr].err; err != nil {
		return err.Error()
	}
	return ""
}

func reusePort(_, _ string, c syscall.RawConn) error {
	var err error
	controlErr := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
	})
	return errors.Join(controlErr, err)
}

// GatewayProblem returns why other regions cannot connect to this node. It returns "" if they can or need not.
func (p *Process) GatewayProblem() string {
	p.mu.Lock()
	defer p.mu.Unlock()

	if !p.view.isGateway() {
		return ""
	}
	s := &p.status
	return cmp.Or(s.gatewayErr, s.slow, s.failure, s.child.Gateway)
}

// FailoverProblems returns an error for each region to which this node may have to send traffic, but cannot.
func (p *Process) FailoverProblems() map[string]error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.view == nil || p.view.Table == nil || p.view.Table.Regions == nil {
		return nil
	}

	s, all := &p.status, map[string]error{}
	for _, f := range p.view.Table.Regions.Failovers {
		for _, region := range f.Regions {
			if problem := cmp.Or(s.slow, s.failure, s.child.Failovers[region], s.failoverErr); problem != "" {
				all[region] = errors.New(problem)
			}
		}
	}
	return all
}

// certificateProblem returns why the edge has no usable gateway certificate, or "".
func (c *child) certificateProblem() string {
	if _, err := c.gateway.Certificate(); err != nil {
		return err.Error()
	}
	return ""
}

// closeTunnels closes the tunnels to other regions when the edge has drained its connections after ctx is canceled, or
// when they have had their time.
func (c *child) closeTunnels(ctx context.Context) error {
	<-ctx.Done()
	select {
	case <-c.listeners.drainCtx.Done():
	case <-time.After(gateway.DrainTimeout):
	}
	c.gateway.Close()
	return nil
}

// regionServer returns the listener and the server for a socket for traffic between regions.
func (s *listenerSet) regionServer(addr listenAddr, f *os.File) (net.Listener, func(context.Context) error, error) {
	l, err := net.FileListener(f)
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		return nil, nil, fmt.Errorf("listen for traffic between regions: %w", err)
	}

	if addr.addr.Addr() == s.dnsServer.self {
		return tcp, func(ctx context.Context) error { return s.gateway.ServeRedirected(ctx, s.drainCtx, tcp) }, nil
	}
	return tcp, func(ctx context.Context) error { return s.gateway.Serve(ctx, tcp) }, nil
}

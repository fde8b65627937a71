package edge

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/drover-io/drover/ingress/proxy"
)

// listenRetryInterval is how long to wait before retrying a port that was in use, but is not reserved.
const listenRetryInterval = 5 * time.Second

// listenFailure records why a socket could not be opened.
type listenFailure struct {
	err     error
	retryAt time.Time
}

// dnsAddrs returns the addresses of the DNS sockets.
func (c *Config) dnsAddrs() []listenAddr { return []listenAddr{{"udp", c.Addr}, {"tcp", c.Addr}} }

// ingressAddr returns the address of the ingress socket on a port.
func (c *Config) ingressAddr(port int) listenAddr {
	return listenAddr{"tcp", netip.AddrPortFrom(c.Web, uint16(port))}
}

// isIngress reports whether an address can be that of an ingress socket.
func (c *Config) isIngress(a listenAddr) bool {
	return a.addr.Addr() == c.Web && a.addr.Port() != dnsPort && a.network != regionNetwork
}

// desiredSockets returns the sockets that a View requires. The ports of an entry point are required once it has a
// route, unless an allocation on this node uses them. taken lists those ports, except 80 and 443, at which an
// allocation may replace the ingress.
func (c *Config) desiredSockets(v View, open socketSet) (wanted []listenAddr, taken []int) {
	var ingress []listenAddr
	if v.Table != nil {
		tcp, udp := proxy.Ports(v.Table)
		for _, port := range tcp {
			ingress = append(ingress, c.ingressAddr(port))
		}
		for _, port := range udp {
			ingress = append(ingress, listenAddr{"udp", c.ingressAddr(port).addr})
		}
	}
	for addr := range open {
		routesUnknown := v.Table == nil || v.Old // so an open socket stays open
		if routesUnknown && c.isIngress(addr) && !slices.Contains(ingress, addr) {
			ingress = append(ingress, addr)
		}
	}
	wanted = c.dnsAddrs()
	for _, addr := range ingress {
		if port := int(addr.addr.Port()); !slices.Contains(v.Taken, port) {
			wanted = append(wanted, addr)
		} else if port != httpPort && port != httpsPort {
			taken = append(taken, port)
		}
	}
	return append(wanted, c.regionSockets(v, open)...), taken
}

// syncSockets opens and closes sockets to match the latest View.
func (p *Process) syncSockets() {
	view := p.currentView()
	wanted, taken := p.cfg.desiredSockets(view, p.sockets)
	for addr, f := range p.sockets {
		if !slices.Contains(wanted, addr) {
			_ = f.Close()
			delete(p.sockets, addr)
		}
	}

	p.closeReturned()

	now := time.Now()
	p.observePorts(view, wanted, now)
	for addr := range p.listenFailures {
		reserved := p.cfg.isIngress(addr) && !p.reserved.Allows(addr.port())
		if reserved || !slices.Contains(wanted, addr) {
			delete(p.listenFailures, addr)
		}
	}

	for _, addr := range wanted {
		if !p.mayOpen(addr, now) {
			continue
		}
		stillHeld := p.childHolds(addr) // checked first, because the edge may release it while the attempt fails
		if f, err := addr.open(); err != nil {
			p.listenFailures[addr] = listenFailure{err: err}
			if !stillHeld { // otherwise the edge's next status triggers a retry
				p.listenFailures[addr] = listenFailure{err, now.Add(listenRetryInterval)}
			}
		} else {
			p.sockets[addr] = f
			delete(p.listenFailures, addr)
		}
	}
	p.ownPorts(view, wanted)
	p.publishSockets(wanted, taken)
}

// publishSockets records which sockets are open. It also restores the DNS address, which a network manager may have
// removed, so that the sockets bound to it work again.
func (p *Process) publishSockets(wanted []listenAddr, taken []int) {
	var addrErr error
	if p.sockets[p.cfg.dnsAddrs()[0]] != nil {
		addrErr = addLoopbackAddr(p.cfg.Addr.Addr())
	}
	gatewayErr, failoverErr := p.regionSocketProblem(p.cfg.gatewayAddr()), p.regionSocketProblem(p.cfg.failoverAddr())
	reserved := p.reservationsInForce()
	p.updateStatus(func(s *status) {
		s.reserved = reserved
		s.gatewayErr, s.failoverErr = gatewayErr, failoverErr
		s.open = nil
		s.dnsErr = ""
		s.ingressErr = ""
		if len(taken) > 0 {
			s.ingressErr = fmt.Sprintf("an allocation is using port %d of an entry point: stop it", taken[0])
		}
		s.addIngressErr(p.cfg.describeReservations(reserved, wanted))
		if err := cmp.Or(p.observeErr, p.ownErr); err != nil {
			s.addIngressErr(err.Error())
		}
		s.otherAgent = false
		if addrErr != nil {
			s.dnsErr = addrErr.Error()
		}
		for addr := range p.sockets {
			s.open = append(s.open, addr.String())
		}
		for _, addr := range wanted {
			if err := p.listenFailures[addr].err; err != nil && addr.addr.Port() == dnsPort {
				s.dnsErr = err.Error()
				s.otherAgent = errors.Is(err, errOtherAgent)
			} else if err != nil && addr.network != regionNetwork {
				s.addIngressErr(err.Error())
			}
		}
	})
}

// adoptSockets keeps the sockets that an edge has handed over, and returns their addresses. It closes sockets with
// unexpected addresses.
func (p *Process) adoptSockets(files []*os.File) (addrs []listenAddr) {
	received := socketSet{}
	_, _ = received.addAll(files) // files that are not sockets are dropped
	for addr, f := range received {
		expected := slices.Contains(p.cfg.dnsAddrs(), addr) || p.cfg.isIngress(addr) ||
			addr == p.cfg.gatewayAddr() || addr == p.cfg.failoverAddr()
		if expected {
			addrs = append(addrs, addr)
		}
		if !expected || p.sockets[addr] != nil {
			_ = f.Close()
			continue
		}
		p.sockets[addr] = f
	}
	return addrs
}

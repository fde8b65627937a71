package edge

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/network/hostports"
)

const (
	// reservationsDir holds the ports that belong to other programs, in Config.Dir.
	reservationsDir = "reserved-ports"
	// observeInterval limits how often the machine's sockets are read. Run wakes up at least every statusInterval.
	observeInterval = statusInterval / 2
)

// NewRegistry returns the reservations of a machine, given Config.Dir and Config.Web.
func NewRegistry(dir string, web netip.Addr) *hostports.Registry {
	return hostports.NewRegistry(filepath.Join(dir, reservationsDir), web)
}

func (a listenAddr) port() hostports.Port {
	return hostports.Port{Number: int(a.addr.Port()), Protocol: a.network}
}

// ObservePorts reserves ports 80 and 443 for the other programs that listen on them, except for the ports of
// allocations. Run does so continually, but only once the node has a service table.
func (p *Process) ObservePorts(taken []int) error {
	return p.reserved.Observe(p.cfg.portsToObserve(View{Taken: taken}, nil, nil), time.Now())
}

// portsToObserve returns the ports that the ingress needs, or would need for a new route, and does not have.
func (c *Config) portsToObserve(v View, wanted []listenAddr, open socketSet) (ports []hostports.Port) {
	addrs := append(slices.Clone(wanted), c.ingressAddr(httpPort), c.ingressAddr(httpsPort))
	if v.Table != nil {
		for _, port := range v.Table.Ingress.Ports() {
			addrs = append(addrs, c.ingressAddr(port))
		}
	}

	for _, addr := range addrs {
		if c.isIngress(addr) && open[addr] == nil && !slices.Contains(v.Taken, addr.port().Number) {
			ports = append(ports, addr.port())
		}
	}
	return ports
}

// observePorts updates the reservations, unless it has just done so and no socket is about to be opened.
func (p *Process) observePorts(v View, wanted []listenAddr, now time.Time) {
	opens := func(addr listenAddr) bool { return p.cfg.isIngress(addr) && p.mayOpen(addr, now) }
	if now.Sub(p.observedAt) < observeInterval && !slices.ContainsFunc(wanted, opens) {
		return
	}

	p.observedAt = now
	p.observeErr = p.reserved.Observe(p.cfg.portsToObserve(v, wanted, p.sockets), now)
}

// ownPorts records the ports of the ingress, so that it gets them back from a program that starts earlier at boot.
func (p *Process) ownPorts(v View, wanted []listenAddr) {
	var held []hostports.Port
	for addr := range p.sockets {
		if p.cfg.isIngress(addr) {
			held = append(held, addr.port())
		}
	}

	p.ownErr = p.reserved.Own(hostports.Ingress, held, func(port hostports.Port) bool {
		routesUnknown := v.Table == nil || v.Old
		return routesUnknown || slices.ContainsFunc(wanted, func(a listenAddr) bool { return a.port() == port })
	})
}

// mayOpen reports whether a missing socket should be opened now.
func (p *Process) mayOpen(addr listenAddr, now time.Time) bool {
	if p.sockets[addr] != nil || now.Before(p.listenFailures[addr].retryAt) {
		return false
	}
	return !p.cfg.isIngress(addr) || p.reserved.Allows(addr.port())
}

// reservationsInForce returns the reservations of the ports that are not open. An open port has one if an older agent
// opened it, and it stays open.
func (p *Process) reservationsInForce() []hostports.Reservation {
	return slices.DeleteFunc(p.reserved.Reservations(), func(r hostports.Reservation) bool {
		return p.sockets[listenAddr{r.Port.Protocol, p.cfg.ingressAddr(r.Port.Number).addr}] != nil
	})
}

// describeReservations explains the reservations that keep wanted sockets closed. It returns "" if there are none.
func (c *Config) describeReservations(all []hostports.Reservation, wanted []listenAddr) string {
	var facts, numbers []string
	for _, r := range all {
		if slices.ContainsFunc(wanted, func(a listenAddr) bool { return c.isIngress(a) && a.port() == r.Port }) {
			facts = append(facts, fmt.Sprintf("port %s belongs to %s", r.Port, r.Program))
			numbers = append(numbers, fmt.Sprint(r.Port.Number))
		}
	}
	if len(facts) == 0 {
		return ""
	}

	verb := "ingress take-port " + strings.Join(slices.Compact(numbers), " ")
	return fmt.Sprintf("%s: to replace that program, disable it and run `%s`; to keep it, move the ingress to other "+
		"ports with `drover ingress entrypoint set`", strings.Join(facts, " and "),
		wording.Command(verb+" --node", "", c.NodeName))
}

// Reservations returns the ports that the ingress leaves to other programs, whether or not a route needs them.
func (p *Process) Reservations() []hostports.Reservation {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.status.open == nil { // Run has not opened or adopted any socket yet
		return p.reserved.Reservations()
	}
	return p.status.reserved
}

// TakePorts lets the ingress use ports that belonged to other programs. See hostports.Registry.Release.
func (p *Process) TakePorts(numbers []int) ([]hostports.Reservation, error) {
	defer p.wakeIfStarted()
	return p.reserved.Release(numbers)
}

// ClosePorts makes the ingress close its sockets on those of the ports that are reserved. It does not wait for that.
func (p *Process) ClosePorts(numbers []int) {
	p.mu.Lock()
	p.returned = append(p.returned, numbers...)
	p.mu.Unlock()
	p.wakeIfStarted()
}

// closeReturned carries out ClosePorts.
func (p *Process) closeReturned() {
	p.mu.Lock()
	numbers := p.returned
	p.returned = nil
	p.mu.Unlock()

	for addr, f := range p.sockets {
		returned := slices.Contains(numbers, addr.port().Number) && !p.reserved.Allows(addr.port())
		if returned && p.cfg.isIngress(addr) {
			_ = f.Close()
			delete(p.sockets, addr)
		}
	}
}

func (p *Process) wakeIfStarted() {
	p.mu.Lock()
	started := p.view != nil
	p.mu.Unlock()
	if started { // Run takes its first wakeup to mean that there is a view
		p.wake()
	}
}

package consulports

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

const (
	// retryInterval is how often a closed port is tried.
	retryInterval = 5 * time.Second
	// freeChecks is how often in a row a port that was in use must be found free before it is opened. The program that
	// used it may only be restarting.
	freeChecks = 3
)

// Config configures Ports.
type Config struct {
	Addresses         []string // IP addresses to listen on
	HTTPPort, DNSPort int      // 0 disables a port
	MaxConnsPerClient int
	Handler           interface {
		http.Handler
		dns.Handler
	}
	Listen func(ctx context.Context, addr string) (net.Listener, error)
	// ListenPacket opens a UDP socket. If it is nil, DNS is served over TCP only.
	ListenPacket func(ctx context.Context, network, addr string) (net.PacketConn, error)
	Assigned     func(port int) bool     // reports whether a local allocation takes precedence at a port
	Expected     func(port int) bool     // reports whether it is a fault if a port cannot be opened
	Changed      func()                  // called after a change to the result of Describe
	Rejected     func(client string)     // called for each connection beyond the client's limit
	NamespaceAt  func(netip.Addr) string // returns the namespace of a local allocation, or ""
	Panics       *panics.Recorder
	Logger       hclog.Logger
}

// Ports manages the catalog's ports. It is safe for concurrent use.
type Ports struct {
	cfg    Config
	used   atomic.Bool
	status atomic.Pointer[status]

	mu      sync.Mutex
	ports   []*port
	stopped bool
}

// port is one port, on all addresses.
type port struct {
	number  int
	dns     bool
	close   func() // nil while the port is closed
	problem string // why it is closed
	fault   bool   // it should be open
	probes  int    // how often it must still be found free before it is opened
}

// status summarizes the ports.
type status struct {
	open, problem, fault string
	httpPort             int // 0 while it is closed
}

// New returns Ports that are closed until the first call to Reconcile.
func New(cfg Config) *Ports {
	p := &Ports{cfg: cfg}
	for _, pt := range []*port{{number: cfg.HTTPPort}, {number: cfg.DNSPort, dns: true}} {
		if pt.number != 0 {
			p.ports = append(p.ports, pt)
		}
	}
	p.status.Store(&status{})
	return p
}

// Run retries closed ports until ctx is done, and then closes all ports.
func (p *Ports) Run(ctx context.Context) error {
	for pause.Aligned(ctx, retryInterval) == nil {
		p.Reconcile(ctx)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	for _, pt := range p.ports {
		pt.release()
	}
	return ctx.Err()
}

func (pt *port) release() {
	if pt.close != nil {
		pt.close()
		pt.close = nil
	}
}

// Reconcile opens the ports that are free, and closes those that are assigned to an allocation.
func (p *Ports) Reconcile(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return
	}
	var open, problems, faults []string
	var next status
	for _, pt := range p.ports {
		before := pt.problem
		p.reconcile(ctx, pt)
		switch {
		case pt.close != nil:
			open = append(open, strconv.Itoa(pt.number))
			if !pt.dns {
				next.httpPort = pt.number
			}
		case pt.fault:
			faults = append(faults, pt.problem)
			fallthrough
		default:
			problems = append(problems, pt.problem)
		}
		p.logChange(pt, before)
	}
	next.open, next.problem = strings.Join(open, ","), strings.Join(problems, "; ")
	next.fault = strings.Join(faults, "; ")
	if *p.status.Swap(&next) != next {
		p.cfg.Changed()
	}
}

func (p *Ports) logChange(pt *port, before string) {
	switch {
	case pt.problem == before:
	case pt.problem == "":
		p.cfg.Logger.Info("the Consul catalog is listening", "port", pt.number)
	case pt.fault:
		p.cfg.Logger.Warn("the Consul catalog is not fully available; free the port, or set enabled = false in "+
			"the consul_catalog block", "reason", pt.problem)
	default:
		p.cfg.Logger.Info("the Consul catalog is not fully available", "reason", pt.problem)
	}
}

func (p *Ports) reconcile(ctx context.Context, pt *port) {
	if p.cfg.Assigned(pt.number) {
		pt.release()
		pt.problem, pt.fault = fmt.Sprintf("port %d is assigned to an allocation", pt.number), false
		return
	}
	if pt.close != nil {
		return
	}
	s, err := p.listen(ctx, pt)
	if err != nil {
		pt.problem, pt.fault = describe(pt.number, err), p.cfg.Expected(pt.number)
		pt.probes = freeChecks - 1
		return
	}
	if pt.probes > 0 {
		pt.probes--
		s.close()
		return
	}
	serve := p.serveHTTP
	if pt.dns {
		serve = p.serveDNS
	}
	pt.close = serve(s)
	pt.problem, pt.fault = "", false
}

func describe(port int, err error) string {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Sprintf("port %d is in use by another program", port)
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = errno // the rest is advice for the agent's other ports
	}
	return fmt.Sprintf("port %d cannot be opened: %v", port, err)
}

// MarkUsed records that the catalog has a client.
func (p *Ports) MarkUsed() {
	p.used.Store(true)
	p.cfg.Changed()
}

// HTTPPort returns the port of the HTTP API, or 0 while it is closed.
func (p *Ports) HTTPPort() int { return p.status.Load().httpPort }

// Fault returns why a port that should be open is closed, or "".
func (p *Ports) Fault() string { return p.status.Load().fault }

// Describe adds the status of the ports to a node's attributes.
func (p *Ports) Describe(attributes map[string]string) {
	s := p.status.Load()
	for key, value := range map[string]string{state.AttrCatalogPorts: s.open, state.AttrCatalogProblem: s.problem,
		state.AttrCatalogFault: s.fault} {
		if value != "" {
			attributes[key] = value
		}
	}
	if p.used.Load() {
		attributes[state.AttrCatalogUsed] = "true"
	}
}

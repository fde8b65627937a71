package netnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/values"
	"github.com/drover-io/drover/network/daemon"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const (
	resolvConf = "/etc/resolv.conf"
	edgeDir    = "edge" // in the data directory
	// AccessLog is the path of the ingress access log, relative to the data directory.
	AccessLog = "edge/access.log"
	// resolverTimeout limits how long a starting allocation waits for the DNS resolver.
	resolverTimeout = 30 * time.Second
	// portReleaseTimeout limits how long an allocation waits for the edge process to release a port. It is long enough
	// to detect a hung process.
	portReleaseTimeout = daemon.ResponseLimit + 15*time.Second
)

// Edge manages the edge process, which serves DNS and ingress. It keeps the process supplied with the service table,
// the node's allocations and TLS certificates.
type Edge struct {
	*edge.Process
	pods           *Pods
	log            hclog.Logger
	certs          *fileCerts
	acme           *acmeCerts
	gateway        *gatewayCerts
	trustedProxies func() []netip.Prefix // returns the currently trusted proxies
	lastSync       func() time.Time      // returns when a server last confirmed the service table

	agent    func() edge.Agent
	changed  func()
	maxConns int // per ingress client

	mu    sync.Mutex
	freed map[string]bool // IDs of allocations that no longer need their ports
}

// EdgeConfig configures an Edge.
type EdgeConfig struct {
	NodeID            string
	NodeName          string
	DataDir           string
	HostIP            string
	Ingress           func() config.Ingress // returns the current ingress configuration
	MaxConnsPerClient int
	Agent             func() edge.Agent // optional
	LastSync          func() time.Time  // returns when a server last confirmed the service table
	Changed           func()            // called when the process's health or the certificate files change
	Peers             *peers.Peers
	Logger            hclog.Logger
}

// OpenEdge prepares the edge process without starting it, and subscribes it to changes of pods.
func OpenEdge(pods *Pods, cfg EdgeConfig) *Edge {
	process := edge.Config{
		Exe:        "/proc/self/exe",
		Dir:        filepath.Join(cfg.DataDir, edgeDir),
		ResolvConf: resolvConf,
		User:       edge.User,
		Access:     filepath.Join(cfg.DataDir, AccessLog),
		NodeName:   cfg.NodeName,
		Log:        cfg.Logger,
		Addr:       netip.AddrPortFrom(netip.MustParseAddr(state.ResolverAddr), 53),
		Changed:    cfg.Changed,
		Web:        ingressAddr(cfg.HostIP),
		Reserved:   pods.reserved,
	}
	certFiles := func() []config.Certificate { return cfg.Ingress().Certificates }
	e := &Edge{
		Process:        edge.New(process),
		pods:           pods,
		log:            cfg.Logger,
		certs:          &fileCerts{log: cfg.Logger, files: certFiles},
		trustedProxies: func() []netip.Prefix { return cfg.Ingress().Trusted() },
		lastSync:       cfg.LastSync,
		agent:          cfg.Agent,
		changed:        cfg.Changed,
		maxConns:       cfg.MaxConnsPerClient,
		freed:          map[string]bool{},
	}
	e.observePorts()
	e.certs.reload()
	e.acme = openACMECerts(filepath.Join(cfg.DataDir, "client", "certificates.json"), cfg.Peers, cfg.Logger)
	e.gateway = openGatewayCerts(filepath.Join(cfg.DataDir, "client", "gateway.json"), cfg.NodeID,
		requestFrom(cfg.Peers), cfg.Logger)
	pods.subscribe(e.update)
	return e
}

// ingressAddr returns the address of the ingress, which is invalid for all addresses.
func ingressAddr(hostIP string) netip.Addr {
	if ip, err := netip.ParseAddr(hostIP); err == nil && ip.IsLoopback() {
		return ip // the rest of the agent listens only on loopback too
	}
	return netip.Addr{}
}

// SetCertIndex records the index at which the cluster's ACME certificates last changed. It does not block.
func (e *Edge) SetCertIndex(index uint64) { e.acme.setIndex(index) }

// CertProblem describes the configured certificates that failed to load. It returns "" if there are none.
func (e *Edge) CertProblem() string { return e.certs.problem() }

// observePorts notices the machine's web server before the node has joined its cluster.
func (e *Edge) observePorts() {
	var taken []int
	for _, a := range e.pods.runner.Assigned() {
		for _, p := range a.Ports {
			taken = append(taken, p.HostPort)
		}
	}

	if err := e.ObservePorts(taken); err != nil { // Run tries again, and reports the error as a problem
		e.log.Warn("cannot reserve the ports of other programs", "error", err)
	}
}

// Describe adds the host names of the certificate files, and the ports of other programs, to a fingerprint.
func (e *Edge) Describe(n *state.Node) {
	var reserved []string
	for _, r := range e.Reservations() {
		reserved = append(reserved, r.Port.String())
	}
	if len(reserved) > 0 {
		n.Attributes[state.AttrForeignPorts] = strings.Join(reserved, ",")
	}

	if names := e.certs.names(); len(names) > 0 {
		n.Attributes[state.AttrCertificates] = names.Encode()
	}
}

// Run keeps the edge process running and passes it changes to certificates and trusted proxies.
func (e *Edge) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return e.Process.Run(ctx) })
	g.Go(func() error { return e.acme.run(ctx, e.Refresh) })
	g.Go(func() error { return e.gateway.run(ctx, e.Refresh) })
	g.Go(func() error {
		for prev := e.trustedProxies(); ; {
			if err := pause.For(ctx, certPollInterval); err != nil {
				return err
			}
			current := e.trustedProxies()
			if e.certs.reload() || !slices.Equal(prev, current) {
				e.Refresh()
				e.changed()
			}
			prev = current
		}
	})
	return g.Wait()
}

// update adds certificates, ingress settings and ports in use to v and sends it to the edge process.
func (e *Edge) update(v edge.View) {
	v.Certs, v.Trust, v.Old = e.certs.pairs(), e.trustedProxies(), e.lastSync().IsZero()
	v.Ordered = e.acme.current.Load()
	v.NodeID, v.Credentials = e.gateway.nodeID, e.gateway.follow(v.Table.Regions)
	v.MaxConnsPerClient = e.maxConns
	if e.agent != nil {
		v.Agent = e.agent()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	assigned := e.pods.runner.Assigned()
	v.Unused = len(assigned) == 0 && len(v.Table.Services) == 0 && len(ingress.MaintenanceRoutes(v.Table)) == 0
	v.Taken = e.pods.heldForAllocations(v.Table)
	freed := map[string]bool{}
	for _, a := range assigned {
		if e.freed[a.ID] {
			freed[a.ID] = true
			continue
		}
		for _, p := range a.Ports {
			v.Taken = append(v.Taken, p.HostPort)
		}
	}
	e.freed = freed
	e.Tell(v)
}

// Refresh sends the current view to the edge process.
func (e *Edge) Refresh() {
	e.pods.mu.Lock()
	defer e.pods.mu.Unlock()
	if e.pods.table != nil {
		e.update(e.pods.view())
	}
}

// subscribe registers a function that is called whenever the view changes, once a service table is available.
func (p *Pods) subscribe(onView func(edge.View)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.onView = onView
	p.notifyView()
}

// notifyView calls the subscriber after the table or the network has changed. The caller must hold p.mu.
func (p *Pods) notifyView() {
	if p.onView != nil && p.table != nil {
		p.onView(p.view())
	}
}

// view returns the service table and local allocations for the edge process. The caller must hold p.mu.
func (p *Pods) view() edge.View {
	v := edge.View{
		Table: p.routable(p.table), Direct: p.net == nil, Pods: map[netip.Addr]string{}, Jobs: map[netip.Addr]string{},
	}
	for _, a := range p.runner.Assigned() {
		if a.Slot > 0 && p.subnet.Node > 0 {
			addr := state.PodAddr(p.subnet.Range, p.subnet.Node, int(a.Slot))
			v.Pods[addr], v.Jobs[addr] = a.Namespace, cmp.Or(a.Job.ScheduleOf, a.Job.VisibleID())
		}
	}
	return v
}

// Steps returns the setup steps that an allocation requires of the edge process. The first waits until the DNS resolver
// is running and knows the allocation. The second waits until ingress has released the allocation's ports.
func (e *Edge) Steps(in runtime.StepInput) []runtime.Step {
	setPortsNeeded := func(needed bool) {
		e.mu.Lock()
		e.freed[in.Alloc.ID] = !needed
		e.mu.Unlock()
		e.Refresh()
	}
	return []runtime.Step{{
		Name: "names",
		Ensure: func(ctx context.Context) error {
			if err := e.pods.awaitAliases(ctx, in); err != nil {
				return err
			}

			setPortsNeeded(true)
			wait, cancel := context.WithTimeout(ctx, resolverTimeout)
			defer cancel()
			_ = e.Await(wait) // on timeout, the task uses the node's resolvers
			return ctx.Err()
		},
	}, {
		Name: "ports",
		Ensure: func(ctx context.Context) error {
			wait, cancel := context.WithTimeout(ctx, portReleaseTimeout)
			defer cancel()
			for _, p := range in.Alloc.Ports {
				if err := e.Free(wait, p.HostPort); err != nil {
					return errors.Join(ctx.Err(),
						fmt.Errorf("free port %d: the ingress proxy (drover edge) is still listening on it",
							p.HostPort))
				}
			}
			return nil
		},
		Remove: func(context.Context) error {
			setPortsNeeded(false)
			return nil
		},
	}}
}

// Complete points a task at the cluster's DNS resolver. raw_exec tasks are meant to operate on the node itself, so they
// keep the node's resolv.conf.
func (e *Edge) Complete(in runtime.StepInput, spec *runtime.TaskSpec) {
	t := in.Group.Task(spec.ID.Task)
	customDNS := len(in.Group.Networks) > 0 && in.Group.Networks[0].DNS != nil // for containers, see Pods.Complete
	if !e.Answers() || t.Driver == "raw_exec" || customDNS && state.DriverOf(t) != "containerd" {
		return
	}
	hostConf, err := os.ReadFile(resolvConf)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		e.log.Warn("cannot read the node's resolv.conf; containers will not inherit its search domains and options",
			"error", err)
	}
	spec.ResolvConf = edge.ResolvConf(string(hostConf), in.Alloc.Namespace)
	if servers, _ := values.List(spec.Config["dns_servers"]); len(servers) > 0 {
		spec.Config = maps.Clone(spec.Config)
		spec.Config["dns_servers"] = configList(withClusterResolver(servers, e.pods.HostIP().String()))
	}
}

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/network/edge"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

const (
	resolvConf = "/etc/resolv.conf"
	// AccessLog is the path of the ingress access log, relative to the data directory.
	accessLog = "edge/access.log"
	// resolverTimeout limits how long a starting allocation waits for the DNS resolver.
	resolverTimeout = 30 * time.Second
	// portReleaseTimeout limits how long an allocation waits for the edge process to release a port. It is long enough
	// to detect a hung process.
	portReleaseTimeout = edge.ResponseLimit + 15*time.Second
)

// Edge manages the edge process, which serves DNS and ingress. It keeps the process supplied with the service table,
// the node's allocations and TLS certificates.
type edgeManager struct {
	*edge.Process
	pods           *pods
	log            hclog.Logger
	certs          *fileCerts
	acme           *acmeCerts
	trustedProxies func() []netip.Prefix // returns the currently trusted proxies
	lastSync       func() time.Time      // returns when a server last confirmed the service table

	maxConns int // per ingress client

	mu    sync.Mutex
	freed map[string]bool // IDs of allocations that no longer need their ports
}

// openEdge prepares the edge process without starting it. It returns nil if this node cannot run containers.
func (c *Client) openEdge() *edgeManager {
	if _, ok := c.drivers["containerd"]; !ok || c.pods == nil {
		return nil
	}
	log := c.log.Named("edge")
	dir := filepath.Join(c.cfg.DataDir, "edge")
	cfg := edge.Config{
		Exe: "/proc/self/exe", Dir: dir, ResolvConf: resolvConf, User: edge.User,
		Access: filepath.Join(c.cfg.DataDir, accessLog), Log: log,
		Addr: netip.AddrPortFrom(netip.MustParseAddr(state.ResolverAddr), 53), Changed: c.LookAgain,
	}
	if ip, err := netip.ParseAddr(c.cfg.HostIP); err == nil && ip.IsLoopback() {
		cfg.Web = ip // the rest of the agent listens only on loopback too
	}
	files := func() []config.Certificate { return c.agent.Config().Ingress.Certificates }
	n := &edgeManager{pods: c.pods, log: log, Process: edge.New(cfg), freed: map[string]bool{},
		certs: &fileCerts{log: log, files: files}, lastSync: c.table.Heard,
		maxConns:       c.cfg.Limits.IngressMaxConnsPerClient,
		trustedProxies: func() []netip.Prefix { return c.agent.Config().Ingress.Trusted() }}
	n.certs.reload()
	n.acme = openACMECerts(filepath.Join(c.cfg.DataDir, "client", "certificates.json"), c.peers, log)
	c.pods.subscribe(n.update)
	return n
}

// Run keeps the edge process running and passes it changes to certificates and trusted proxies.
func (e *edgeManager) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return e.Run(ctx) })
	g.Go(func() error { return e.acme.run(ctx, e.refresh) })
	g.Go(func() error {
		for prev := e.trustedProxies(); ; {
			if err := pause.For(ctx, certPollInterval); err != nil {
				return err
			}
			current := e.trustedProxies()
			if e.certs.reload() || !slices.Equal(prev, current) {
				e.refresh()
			}
			prev = current
		}
	})
	return g.Wait()
}

// update adds certificates, ingress settings and ports in use to v and sends it to the edge process.
func (e *edgeManager) update(v edge.View) {
	v.Certs, v.Trust, v.Old = e.certs.pairs(), e.trustedProxies(), e.lastSync().IsZero()
	v.Ordered = e.acme.current.Load()
	v.MaxConnsPerClient = e.maxConns
	e.mu.Lock()
	defer e.mu.Unlock()
	freed := map[string]bool{}
	for _, a := range e.pods.runner.Assigned() {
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

// refresh sends the current view to the edge process.
func (e *edgeManager) refresh() {
	e.pods.mu.Lock()
	defer e.pods.mu.Unlock()
	if e.pods.table != nil {
		e.update(e.pods.view())
	}
}

// subscribe registers a function that is called whenever the view changes, once a service table is available.
func (p *pods) subscribe(onView func(edge.View)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.onView = onView
	p.notifyView()
}

// notifyView calls the subscriber after the table or the network has changed. The caller must hold p.mu.
func (p *pods) notifyView() {
	if p.onView != nil && p.table != nil {
		p.onView(p.view())
	}
}

// view returns the service table and local allocations for the edge process. The caller must hold p.mu.
func (p *pods) view() edge.View {
	v := edge.View{Table: p.table, Direct: p.net == nil, Pods: map[netip.Addr]string{}, Jobs: map[netip.Addr]string{}}
	for _, a := range p.runner.Assigned() {
		if a.Slot > 0 && p.subnet.Node > 0 {
			addr := state.PodAddr(p.subnet.Range, p.subnet.Node, int(a.Slot))
			v.Pods[addr], v.Jobs[addr] = a.Namespace, a.JobID
		}
	}
	return v
}

// Steps returns the setup steps that an allocation requires of the edge process. The first waits until the DNS resolver
// is running and knows the allocation. The second waits until ingress has released the allocation's ports.
func (e *edgeManager) steps(in runtime.StepInput) []runtime.Step {
	setPortsNeeded := func(needed bool) {
		e.mu.Lock()
		e.freed[in.Alloc.ID] = !needed
		e.mu.Unlock()
		e.refresh()
	}
	return []runtime.Step{{
		Name: "names",
		Ensure: func(ctx context.Context) error {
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
func (e *edgeManager) complete(in runtime.StepInput, spec *runtime.TaskSpec) {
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
}

// AccessLog opens the node's ingress access log.
func (c *Client) AccessLog() (*os.File, error) {
	return os.Open(filepath.Join(c.cfg.DataDir, accessLog))
}

// hasDNS reports whether this node provides DNS service discovery to its tasks.
func (c *Client) hasDNS() bool { return c.edge != nil && c.clusterLevel() >= 3 }

// NamesProblem returns why DNS resolution fails on this node, or "" if it works or is not needed.
func (c *Client) NamesProblem() string {
	if c.edge == nil {
		return ""
	}
	return c.edge.Problem()
}

// IngressProblem returns why this node cannot serve some or all ingress traffic, or "" if it can or there are no
// routes.
func (c *Client) IngressProblem() string {
	if c.edge == nil {
		return c.floatingIPProblem()
	}
	return cmp.Or(c.floatingIPProblem(), c.edge.WebProblem(), c.edge.certs.problem())
}

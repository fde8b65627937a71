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
	// accessLog is in the data directory.
	accessLog = "edge/access.log"
	// namesWithin is how long a container waits at most for its resolver to be there.
	namesWithin = 30 * time.Second
	// portsWithin is how long one waits at most for a port that the edge has: as long as a hung one is noticed.
	portsWithin = edge.ResponseLimit + 15*time.Second
)

// names are what this node's containers find services by: a process that answers from what the pods know.
type names struct {
	*edge.Process
	pods    *pods
	log     hclog.Logger
	certs   *certificates
	ordered *ordered
	trust   func() []netip.Prefix // load balancers, as configured now
	heard   func() time.Time      // when a server last said which services there are

	maxConns int // of one client of the ingress

	mu    sync.Mutex
	freed map[string]bool // allocations that need their ports no more
}

// openNames describes the process; nil where nobody would ask, because no container runs here.
func (c *Client) openNames() *names {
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
		cfg.Web = ip // others cannot reach the rest of this agent either
	}
	files := func() []config.Certificate { return c.agent.Config().Ingress.Certificates }
	n := &names{pods: c.pods, log: log, Process: edge.New(cfg), freed: map[string]bool{},
		certs: &certificates{log: log, files: files}, heard: c.table.Heard,
		maxConns: c.cfg.Limits.IngressMaxConnsPerClient,
		trust:    func() []netip.Prefix { return c.agent.Config().Ingress.Trusted() }}
	n.certs.look()
	n.ordered = openOrdered(filepath.Join(c.cfg.DataDir, "client", "certificates.json"), c.peers, log)
	c.pods.follow(n.tell)
	return n
}

// run keeps the edge running, and tells it of certificates and load balancers that change.
func (n *names) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.Run(ctx) })
	g.Go(func() error { return n.ordered.run(ctx, n.refresh) })
	g.Go(func() error {
		for was := n.trust(); ; {
			if err := pause.For(ctx, certsEvery); err != nil {
				return err
			}
			now := n.trust()
			if n.certs.look() || !slices.Equal(was, now) {
				n.refresh()
			}
			was = now
		}
	})
	return g.Wait()
}

// tell adds to what the pods know what else the edge has to.
func (n *names) tell(v edge.View) {
	v.Certs, v.Trust, v.Old = n.certs.pairs(), n.trust(), n.heard().IsZero()
	v.Ordered = n.ordered.now.Load()
	v.MaxConnsPerClient = n.maxConns
	n.mu.Lock()
	defer n.mu.Unlock()
	freed := map[string]bool{}
	for _, a := range n.pods.runner.Assigned() {
		if n.freed[a.ID] {
			freed[a.ID] = true
			continue
		}
		for _, p := range a.Ports {
			v.Taken = append(v.Taken, p.HostPort)
		}
	}
	n.freed = freed
	n.Tell(v)
}

// refresh has names mean what the pods know now.
func (n *names) refresh() {
	n.pods.mu.Lock()
	defer n.pods.mu.Unlock()
	if n.pods.table != nil {
		n.tell(n.pods.view())
	}
}

// follow has somebody told what this node knows of names, from the first table on.
func (p *pods) follow(tell func(edge.View)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tellNames = tell
	p.renamed()
}

// renamed tells of a table or a network that has changed. p.mu is held.
func (p *pods) renamed() {
	if p.tellNames != nil && p.table != nil {
		p.tellNames(p.view())
	}
}

// view is what this node knows of names. p.mu is held.
func (p *pods) view() edge.View {
	v := edge.View{Table: p.table, Direct: p.net == nil, Pods: map[netip.Addr]string{}, Jobs: map[netip.Addr]string{}}
	for _, a := range p.runner.Assigned() {
		if a.Slot > 0 && p.part.Node > 0 {
			addr := state.PodAddr(p.part.Range, p.part.Node, int(a.Slot))
			v.Pods[addr], v.Jobs[addr] = a.Namespace, a.JobID
		}
	}
	return v
}

// steps have somebody answer before a container asks, and know who it is. They also give the allocation its ports, at
// which the edge may answer requests.
func (n *names) steps(in runtime.StepInput) []runtime.Step {
	free := func(needed bool) {
		n.mu.Lock()
		n.freed[in.Alloc.ID] = !needed
		n.mu.Unlock()
		n.refresh()
	}
	return []runtime.Step{{
		Name: "names",
		Ensure: func(ctx context.Context) error {
			free(true)
			wait, cancel := context.WithTimeout(ctx, namesWithin)
			defer cancel()
			_ = n.Await(wait) // whom nobody answers has the node's own resolvers
			return ctx.Err()
		},
	}, {
		Name: "ports",
		Ensure: func(ctx context.Context) error {
			wait, cancel := context.WithTimeout(ctx, portsWithin)
			defer cancel()
			for _, p := range in.Alloc.Ports {
				if err := n.Free(wait, p.HostPort); err != nil {
					return errors.Join(ctx.Err(),
						fmt.Errorf("free port %d: drover edge still answers requests there", p.HostPort))
				}
			}
			return nil
		},
		Remove: func(context.Context) error {
			free(false)
			return nil
		},
	}}
}

// complete has a task find services by their names. Programs of raw_exec are there to work on the node itself: they see
// its own file.
func (n *names) complete(in runtime.StepInput, spec *runtime.TaskSpec) {
	t := in.Group.Task(spec.ID.Task)
	given := len(in.Group.Networks) > 0 && in.Group.Networks[0].DNS != nil // which containers get: see pods.complete
	if !n.Answers() || t.Driver == "raw_exec" || given && state.DriverOf(t) != "containerd" {
		return
	}
	own, err := os.ReadFile(resolvConf)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.log.Warn("cannot read this node's resolv.conf; containers get none of its domains and options", "error", err)
	}
	spec.ResolvConf = edge.ResolvConf(string(own), in.Alloc.Namespace)
}

// AccessLog opens what notes the requests from outside that this node has answered.
func (c *Client) AccessLog() (*os.File, error) {
	return os.Open(filepath.Join(c.cfg.DataDir, accessLog))
}

// hasNames reports whether containers find services by their names here.
func (c *Client) hasNames() bool { return c.names != nil && c.clusterLevel() >= 3 }

// NamesProblem says why names of services, or others, do not resolve on this node; "" where they do, or nobody asks.
func (c *Client) NamesProblem() string {
	if c.names == nil {
		return ""
	}
	return c.names.Problem()
}

// IngressProblem says why requests from outside are not answered on this node, or not all; "" where they are, or there
// is no route for any.
func (c *Client) IngressProblem() string {
	if c.names == nil {
		return c.sharedProblem()
	}
	return cmp.Or(c.sharedProblem(), c.names.WebProblem(), c.names.certs.problem())
}

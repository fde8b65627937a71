package doctor

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/peers"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/gossip"
	"github.com/drover-io/drover/health/preflight"
	"github.com/drover-io/drover/internal/panics"
	"github.com/drover-io/drover/network/hostports"
	"github.com/drover-io/drover/state"
)

const (
	// diagnoseTimeout limits all probes of one diagnosis, and inspectTimeout limits the host checks.
	diagnoseTimeout, inspectTimeout = time.Minute, 30 * time.Second
	// maxConcurrentProbes limits how many nodes are probed concurrently.
	maxConcurrentProbes = 32
)

// Doctor diagnoses one agent's machine and its connections to the other members. It works without a leader.
type Doctor struct {
	Config config.Config // the agent's configuration at startup
	NodeID string
	Addrs  Addrs

	SimulatedMachine bool // the host is not checked
	SimulatedNetwork bool // no datagrams are sent

	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Clock  func() time.Time // reads the wall clock
	Peers  *peers.Peers
	Panics *panics.Recorder

	Members     func() []gossip.Member
	GossipPing  func(id string) bool
	Keys        func() *trust.Member   // returns nil if the agent has no keys
	NetTable    func() *state.NetTable // returns nil if the agent has no table
	CheckLeader func() api.Finding

	Snapshot func() *state.Snapshot // nil without the server role
	Client   *Client                // nil without the client role
}

// Addrs holds the addresses that an agent advertises.
type Addrs struct {
	RPC, API, Gossip string
	LocalRPC         string // the RPC address within the site
	HostIP           string // address on which task ports are published
	GossipPort       int    // the port on which gossip listens
}

// Client gives access to what the client role knows about its node.
type Client struct {
	Tasks TaskNode
	// Fingerprint returns what the node last found out about itself.
	Fingerprint func() *state.Node
	// ForeignPorts returns the ports that the ingress leaves to other programs.
	ForeignPorts func() []hostports.Reservation
	// RedirectedPorts returns the ports that the node forwards to allocations without a socket.
	RedirectedPorts func() []hostports.Exposure
	// RestrictsForwarding reports whether the pod network keeps other machines from using this one as a router.
	RestrictsForwarding func() bool
}

// Diagnose checks the host and probes the other nodes.
func (d *Doctor) Diagnose(ctx context.Context, outboundOnly bool) *api.Diagnosis {
	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	targets := d.probeTargets()
	out := &api.Diagnosis{NodeID: d.NodeID, Findings: d.inspect(ctx, targets)}
	out.Findings = append(out.Findings, d.checkHostContainerd()...)
	if !d.SimulatedMachine {
		out.Findings = append(out.Findings, d.checkNode()...)
		out.Findings = append(out.Findings, d.listExposure()...)
	}
	if !outboundOnly {
		out.Findings = append(out.Findings, d.CheckLeader())
	}
	for i := range out.Findings {
		out.Findings[i].Node = d.Config.Name
	}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(maxConcurrentProbes)
	g.Go(func() error {
		defer d.Panics.Recover(panics.API)
		findings := d.checkTasks(ctx)
		mu.Lock()
		defer mu.Unlock()
		out.Findings = append(out.Findings, findings...)
		return nil
	})
	for _, t := range targets {
		g.Go(func() error {
			defer d.Panics.Recover(panics.API)
			probes, clock := d.probe(ctx, t)
			if !outboundOnly {
				probes = append(probes, d.probeBack(ctx, t, probes)...)
			}
			mu.Lock()
			defer mu.Unlock()
			out.Probes = append(out.Probes, probes...)
			if !outboundOnly {
				out.Findings = append(out.Findings, clock)
			}
			return nil
		})
	}
	_ = g.Wait() // results are in out
	out.Probes = preflight.MergeProbes(out.Probes)
	return out
}

// ProbeNode probes the ports of one member.
func (d *Doctor) ProbeNode(ctx context.Context, nodeID string) (*api.Diagnosis, error) {
	targets := d.probeTargets()
	i := slices.IndexFunc(targets, func(t probeTarget) bool { return t.id == nodeID })
	if i < 0 || nodeID == "" {
		return nil, api.NewError(api.CodeNotFound, "", "%s does not know the addresses of this node", d.Config.Name)
	}
	probes, _ := d.probe(ctx, targets[i])
	return &api.Diagnosis{NodeID: d.NodeID, Probes: probes}, nil
}

// inspect runs the preflight checks on this host.
func (d *Doctor) inspect(ctx context.Context, targets []probeTarget) []api.Finding {
	if d.SimulatedMachine {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	spec := preflight.SpecOf(d.Config)
	spec.Agent = preflight.AgentServing
	for _, t := range targets {
		if addr, err := netip.ParseAddrPort(t.localRPC()); err == nil && t.at.Site == d.Config.Site {
			spec.Peers = append(spec.Peers, addr.Addr())
		}
	}
	return preflight.Check(spec, preflight.Gather(ctx, spec))
}

package agent

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/health/preflight"
	"github.com/drover-io/drover/internal/panics"
)

const (
	// diagnoseTimeout limits all probes of one diagnosis, and inspectTimeout limits the host checks.
	diagnoseTimeout, inspectTimeout = time.Minute, 30 * time.Second
	// maxConcurrentProbes limits how many nodes are probed concurrently.
	maxConcurrentProbes = 32
)

// doctor implements `drover doctor`. It works without a leader.
type doctor struct{ *Agent }

// Diagnose checks the host and probes the other nodes.
func (d doctor) Diagnose(ctx context.Context, outboundOnly bool) *api.Diagnosis {
	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	targets := d.probeTargets()
	out := &api.Diagnosis{NodeID: d.NodeID(), Findings: d.inspect(ctx, targets)}
	out.Findings = append(out.Findings, d.checkHostContainerd()...)
	if d.opts.Drivers == nil { // otherwise the machine is simulated
		out.Findings = append(out.Findings, d.checkNode()...)
		out.Findings = append(out.Findings, d.listExposure()...)
	}
	if !outboundOnly {
		out.Findings = append(out.Findings, d.checkLeader())
	}
	for i := range out.Findings {
		out.Findings[i].Node = d.cfg.Name
	}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(maxConcurrentProbes)
	g.Go(func() error {
		defer d.panics.Recover(panics.API)
		findings := d.checkTasks(ctx)
		mu.Lock()
		defer mu.Unlock()
		out.Findings = append(out.Findings, findings...)
		return nil
	})
	for _, t := range targets {
		g.Go(func() error {
			defer d.panics.Recover(panics.API)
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
func (d doctor) ProbeNode(ctx context.Context, nodeID string) (*api.Diagnosis, error) {
	targets := d.probeTargets()
	i := slices.IndexFunc(targets, func(t probeTarget) bool { return t.id == nodeID })
	if i < 0 || nodeID == "" {
		return nil, api.NewError(api.CodeNotFound, "", "%s does not know the addresses of this node", d.cfg.Name)
	}
	probes, _ := d.probe(ctx, targets[i])
	return &api.Diagnosis{NodeID: d.NodeID(), Probes: probes}, nil
}

// inspect runs the preflight checks on this host.
func (d doctor) inspect(ctx context.Context, targets []probeTarget) []api.Finding {
	if d.opts.Drivers != nil {
		return nil // the machine is simulated
	}
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	spec := preflight.SpecOf(d.cfg)
	spec.Agent = preflight.AgentServing
	for _, t := range targets {
		if addr, err := netip.ParseAddrPort(t.localRPC()); err == nil && t.at.Site == d.cfg.Site {
			spec.Peers = append(spec.Peers, addr.Addr())
		}
	}
	return preflight.Check(spec, preflight.Gather(ctx, spec))
}

func (d doctor) checkLeader() api.Finding {
	f := api.Finding{Check: preflight.NameLeader, Status: api.FindingFailed,
		Fix: "Start the stopped servers and open the blocked ports until a quorum is connected."}
	id, _, known := d.Leader()
	var disconnected error
	if d.server == nil && d.client != nil {
		disconnected = d.client.Health()
	}
	switch wait := d.machineWait.Load(); {
	case wait != nil:
		f.Message, f.Fix = *wait, "If the cluster has a leader, wait. Otherwise, start the stopped servers."
	case d.server != nil && !known:
		f.Message = d.server.NoLeader()
	case disconnected != nil:
		f.Message = disconnected.Error()
	case !known:
		f.Message = "this node does not know of a leader"
	default:
		f.Status, f.Fix, f.Message = api.FindingOK, "", "the leader is "+cmp.Or(d.members.NameOf(id), id)
	}
	return f
}

package liveness

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/state"
)

const (
	// The detector checks leases every minCheckInterval, or checksPerPeriod times per lease period if that is less
	// often. Each check reads every node.
	minCheckInterval = 250 * time.Millisecond
	checksPerPeriod  = 4
	// requiredRounds is how many consecutive probe rounds must agree before their result becomes evidence.
	requiredRounds = 2
)

// FailureDetector tracks which nodes are alive while its server is the leader. It checks leases and has every voter
// probe the nodes whose lease is overdue. It only observes; nodes.DecideLoss acts on the observations.
type FailureDetector struct {
	cfg DetectorConfig

	mu      sync.Mutex
	nodes   map[string]nodeLiveness
	guard   nodes.Guard
	changed chan struct{} // closed and replaced when an observation changes
	trigger chan struct{} // requests an early check
}

// nodeLiveness holds the evidence about one node.
type nodeLiveness struct {
	evidence  nodes.Evidence
	since     int64 // cluster time at which the evidence was established
	boot      uint64
	candidate nodes.Evidence // result of the latest rounds, not yet confirmed
	rounds    int
}

// DetectorConfig holds the dependencies of a FailureDetector.
type DetectorConfig struct {
	Leases *Leases
	// Snapshot returns the current state.
	Snapshot func() *state.Snapshot
	// Now returns the cluster time.
	Now func() int64
	// Dead returns the IDs of the nodes that gossip considers dead.
	Dead func() map[string]bool
	// Probe probes the targets from every voter and returns the evidence by node ID.
	Probe func(context.Context, []api.ProbeTarget) map[string]nodes.Evidence
	// LeaseOnly disables Dead and Probe, so that expired leases are the only evidence.
	LeaseOnly bool
	// FormerLeader is the node ID of the previous term's leader.
	FormerLeader string
}

// NewFailureDetector returns a detector that has no observations yet.
func NewFailureDetector(cfg DetectorConfig) *FailureDetector {
	return &FailureDetector{
		cfg:     cfg,
		nodes:   map[string]nodeLiveness{},
		changed: make(chan struct{}),
		trigger: make(chan struct{}, 1),
	}
}

// Changed returns a channel that is closed when an observation changes.
func (d *FailureDetector) Changed() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.changed
}

// Observations returns the current evidence for every node that has any.
func (d *FailureDetector) Observations() []nodes.Observation {
	d.mu.Lock()
	defer d.mu.Unlock()
	out := make([]nodes.Observation, 0, len(d.nodes))
	for n := range d.cfg.Snapshot().Nodes() {
		if s, ok := d.nodes[n.ID]; ok && s.evidence != nodes.EvidenceNone {
			out = append(out, nodes.Observation{NodeID: n.ID, Evidence: s.evidence, Since: s.since, Boot: s.boot})
		}
	}
	return out
}

// SetGuard stores the latest state of the eviction guard for GuardView.
func (d *FailureDetector) SetGuard(g nodes.Guard) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.guard = g
}

// GuardView returns the state of the eviction guard as last stored by SetGuard.
func (d *FailureDetector) GuardView() []nodes.PoolGuardView {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.guard.View()
}

// Trigger requests an immediate check, for example because gossip reported a failure.
func (d *FailureDetector) Trigger() {
	select {
	case d.trigger <- struct{}{}:
	default:
	}
}

// Run checks leases until ctx is canceled. Nodes need the first OverduePeriods lease periods to find the new leader,
// so only earlyRound reports any during that time.
func (d *FailureDetector) Run(ctx context.Context) error {
	next := time.NewTimer(minCheckInterval)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-next.C:
		case <-d.trigger:
		}
		probed := d.round(ctx)
		wait := max(minCheckInterval, LeasePeriod(d.cfg.Snapshot().NodeCount())/checksPerPeriod)
		if !probed { // the rounds that confirm a failure stay a whole interval apart
			wait = pause.Align(wait)
		}
		next.Reset(wait)
	}
}

// round classifies the nodes by lease and probes the overdue ones. It records all results together, because a scheduler
// that saw one of many unreachable nodes before the others would mistake a partition for a single failure.
func (d *FailureDetector) round(ctx context.Context) (probed bool) {
	snap := d.cfg.Snapshot()
	now := time.Now()
	period := LeasePeriod(snap.NodeCount())
	overdue := OverduePeriods * period
	if now.Sub(d.cfg.Leases.start) < overdue {
		return d.earlyRound(ctx, snap, now, period)
	}
	if d.cfg.Leases.Len() > snap.NodeCount() {
		d.cfg.Leases.Forget(func(id string) bool { return snap.Node(id) != nil })
	}
	var dead map[string]bool
	if !d.cfg.LeaseOnly {
		dead = d.cfg.Dead()
	}
	findings, suspects, late := d.classify(snap, dead, now, period)
	if d.cfg.LeaseOnly {
		findings, suspects = append(findings, byLease(snap, suspects)...), nil
	}
	if len(suspects) > 0 {
		findings, late = append(findings, d.probe(ctx, snap, suspects, late, now)...), nil
	}
	for _, t := range late {
		findings = append(findings, finding{snap.Node(t.NodeID), nodes.EvidenceFresh, requiredRounds})
	}
	d.record(findings...)
	return len(suspects) > 0
}

// probe probes the suspects together with the late nodes. The leases of nodes that are partitioned at the same moment
// expire one by one, and the eviction guard must not see the first failure in isolation. Unless a suspect is silent, a
// late node keeps the rest of its lease.
func (d *FailureDetector) probe(
	ctx context.Context, snap *state.Snapshot, suspects, late []api.ProbeTarget, start time.Time,
) (findings []finding) {
	results := d.cfg.Probe(ctx, slices.Concat(suspects, late))
	for id := range results {
		if d.cfg.Leases.Age(id, start) < 0 { // renewed its lease during the probe
			results[id] = nodes.EvidenceFresh
		}
	}

	isSilent := func(t api.ProbeTarget) bool { return results[t.NodeID] == nodes.EvidenceSilent }
	if !slices.ContainsFunc(suspects, isSilent) {
		for _, t := range late {
			results[t.NodeID] = nodes.EvidenceFresh
		}
	}

	overdue := OverduePeriods * LeasePeriod(snap.NodeCount())
	for id, evidence := range results {
		if evidence != nodes.EvidenceSilent && d.cfg.Leases.Age(id, time.Now()) < overdue {
			evidence = nodes.EvidenceFresh // gossip was wrong, or the node is only late
		}
		findings = append(findings, finding{snap.Node(id), evidence, 1})
	}
	return findings
}

// earlyRound probes the former leader as soon as it is late, because the election has already waited for it. As in any
// round, the other late nodes are probed with it. Only silence counts, since no lease is overdue yet.
func (d *FailureDetector) earlyRound(
	ctx context.Context, snap *state.Snapshot, now time.Time, period time.Duration,
) (probed bool) {
	_, _, late := d.classify(snap, nil, now, period)
	isFormerLeader := func(t api.ProbeTarget) bool { return t.NodeID == d.cfg.FormerLeader }
	if d.cfg.LeaseOnly || !slices.ContainsFunc(late, isFormerLeader) {
		return false
	}

	results := d.cfg.Probe(ctx, late)
	if results[d.cfg.FormerLeader] != nodes.EvidenceSilent {
		return true
	}

	var findings []finding
	for id, evidence := range results {
		if evidence != nodes.EvidenceSilent || d.cfg.Leases.Age(id, time.Now()) < time.Since(now) {
			evidence = nodes.EvidenceNone
		}
		findings = append(findings, finding{snap.Node(id), evidence, 1})
	}
	d.record(findings...)
	return true
}

// classify returns findings for the nodes that need no probe, the nodes that must be probed, and those that missed a
// renewal but may only be late. dead holds the nodes that gossip considers dead.
func (d *FailureDetector) classify(
	snap *state.Snapshot, dead map[string]bool, now time.Time, period time.Duration,
) (findings []finding, suspects, late []api.ProbeTarget) {
	for n := range snap.Nodes() {
		age := d.cfg.Leases.Age(n.ID, now)
		target := api.ProbeTarget{NodeID: n.ID, PeerAddr: n.PeerAddr}
		isDead := dead[n.ID] && age >= OverduePeriods*minLeasePeriod // gossip is slow to learn that a node is back
		switch {
		case snap.IsFormerMember(n.ID): // it may have survived, and keeps its allocations
		case age < 3*period/2 && !isDead:
			findings = append(findings, finding{n, nodes.EvidenceFresh, requiredRounds})
		case n.Status == state.NodeStatusDown && (age >= OverduePeriods*period || isDead):
			// already down; returns by registering
			findings = append(findings, finding{n, nodes.EvidenceNone, requiredRounds})
		case age < OverduePeriods*period && !isDead:
			late = append(late, target)
		default:
			suspects = append(suspects, target)
		}
	}
	return findings, suspects, late
}

// byLease returns findings for overdue nodes when leases are the only evidence (server.lease_only). Simulated nodes
// neither gossip nor listen, so a probe would make them look like nodes whose agent died. They are treated as live
// hosts with unresponsive agents: disconnected first, and lost after the grace period.
func byLease(snap *state.Snapshot, overdue []api.ProbeTarget) []finding {
	findings := make([]finding, len(overdue))
	for i, t := range overdue {
		findings[i] = finding{snap.Node(t.NodeID), nodes.EvidenceAccepts, requiredRounds}
	}
	return findings
}

// finding is the result of one round for one node. A fresh lease has the weight of requiredRounds.
type finding struct {
	node     *state.Node
	evidence nodes.Evidence
	weight   int
}

// record adds the findings of a round, and promotes a result to evidence once enough rounds agree.
func (d *FailureDetector) record(findings ...finding) {
	d.mu.Lock()
	defer d.mu.Unlock()
	changed := false
	for _, f := range findings {
		s := d.nodes[f.node.ID]
		if s.boot != f.node.Boot { // the agent has restarted since the last finding
			s = nodeLiveness{boot: f.node.Boot}
		}
		if s.candidate == f.evidence {
			s.rounds += f.weight
		} else {
			s.candidate, s.rounds = f.evidence, f.weight
		}
		if s.rounds >= requiredRounds && s.evidence != f.evidence {
			s.evidence, s.since = f.evidence, d.cfg.Now()
			changed = true
		}
		s.rounds = min(s.rounds, requiredRounds)
		d.nodes[f.node.ID] = s
	}
	if changed {
		close(d.changed)
		d.changed = make(chan struct{})
	}
}

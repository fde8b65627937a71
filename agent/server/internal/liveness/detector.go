package liveness

import (
	"context"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
)

const (
	// watchEvery is how often the leader looks at the leases, or watchPart times in a lease period when that is less
	// often: a look reads every node.
	watchEvery = 250 * time.Millisecond
	watchPart  = 4
	// agreeing is how many probe rounds in a row must say the same before it is evidence.
	agreeing = 2
)

// FailureDetector observes, while its server leads, which nodes are alive: leases first, probes for those that are
// overdue, every voter's own probe for those that are silent. It decides nothing: sched.NodeLoss does, of its
// observations.
type FailureDetector struct {
	cfg DetectorConfig

	mu     sync.Mutex
	seen   map[string]sighting
	guard  sched.Guard
	wakers chan struct{} // closed and replaced when an observation changed
	look   chan struct{} // somebody has reason to think that a node died
}

// sighting is the evidence about one node.
type sighting struct {
	evidence  sched.Evidence
	since     int64 // cluster time of the first agreeing evidence
	boot      uint64
	candidate sched.Evidence // what the latest rounds said, not agreed yet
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
	Probe func(context.Context, []api.ProbeTarget) map[string]sched.Evidence
	// LeaseOnly disables Dead and Probe, so that expired leases are the only evidence.
	LeaseOnly bool
}

// NewFailureDetector returns a detector that has no observations yet.
func NewFailureDetector(cfg DetectorConfig) *FailureDetector {
	return &FailureDetector{cfg: cfg, seen: map[string]sighting{}, wakers: make(chan struct{}),
		look: make(chan struct{},
			1)}
}

// Changed returns a channel that is closed when an observation changes.
func (w *FailureDetector) Changed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wakers
}

// Observations is everything known of every node, for the decider.
func (w *FailureDetector) Observations() []sched.Observation {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make([]sched.Observation, 0, len(w.seen))
	for n := range w.cfg.Snapshot().Nodes() {
		if s, ok := w.seen[n.ID]; ok && s.evidence != sched.EvidenceNone {
			out = append(out, sched.Observation{NodeID: n.ID, Evidence: s.evidence, Since: s.since, Boot: s.boot})
		}
	}
	return out
}

func (w *FailureDetector) SetGuard(g sched.Guard) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.guard = g
}

func (w *FailureDetector) GuardView() sched.GuardView {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.guard.View()
}

// Trigger asks for a look before its time: gossip says that something died.
func (w *FailureDetector) Trigger() {
	select {
	case w.look <- struct{}{}:
	default:
	}
}

// Run looks at the leases until ctx ends. For its first three lease periods it judges nobody: nodes need that long to
// find the new leader.
func (w *FailureDetector) Run(ctx context.Context) error {
	next := time.NewTimer(watchEvery)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-next.C:
		case <-w.look:
		}
		w.round(ctx)
		next.Reset(max(watchEvery, LeasePeriod(w.cfg.Snapshot().NodeCount())/watchPart))
	}
}

// round sorts the nodes into those whose lease is fresh and those that must be asked, and asks. What it found is noted
// at once: a decider that saw one of many silent nodes before the others would take their silence for the death of that
// one.
func (w *FailureDetector) round(ctx context.Context) {
	snap := w.cfg.Snapshot()
	now := time.Now()
	period := LeasePeriod(snap.NodeCount())
	overdue := OverduePeriods * period
	if now.Sub(w.cfg.Leases.began) < overdue {
		return
	}
	if w.cfg.Leases.Len() > snap.NodeCount() {
		w.cfg.Leases.Forget(func(id string) bool { return snap.Node(id) != nil })
	}
	var dead map[string]bool
	if !w.cfg.LeaseOnly {
		dead = w.cfg.Dead()
	}
	found, ask, late := w.sort(snap, dead, now, period)
	if w.cfg.LeaseOnly {
		found, ask = append(found, byLease(snap, ask)...), nil
	}
	if len(ask) > 0 {
		// Leases of machines that are cut off at the same moment run out one after the other. Whoever is late is asked
		// along, or the guard would meet the first of them alone.
		ask = append(ask, late...)
		late = nil
		for id, evidence := range w.cfg.Probe(ctx, ask) {
			age := w.cfg.Leases.Age(id, time.Now())
			switch {
			case age < time.Since(now):
				evidence = sched.EvidenceFresh // it was heard of while it was being asked
			case evidence != sched.EvidenceSilent && age < overdue:
				evidence = sched.EvidenceFresh // gossip was wrong, or it is merely late
			}
			found = append(found, finding{snap.Node(id), evidence, 1})
		}
	}
	for _, t := range late {
		found = append(found, finding{snap.Node(t.NodeID), sched.EvidenceFresh, agreeing})
	}
	w.note(found...)
}

// sort says which nodes are heard of, which must be asked, and which have missed a renewal but may be merely late.
// dead are those that gossip calls dead.
func (w *FailureDetector) sort(
	snap *state.Snapshot, dead map[string]bool, now time.Time, period time.Duration,
) (found []finding, ask, late []api.ProbeTarget) {
	for n := range snap.Nodes() {
		age := w.cfg.Leases.Age(n.ID, now)
		target := api.ProbeTarget{NodeID: n.ID, PeerAddr: n.PeerAddr}
		switch {
		case age < 3*period/2 && !dead[n.ID]:
			found = append(found, finding{n, sched.EvidenceFresh, agreeing})
		case n.Status == state.NodeStatusDown && (age >= OverduePeriods*period || dead[n.ID]):
			found = append(found, finding{n, sched.EvidenceNone, agreeing}) // judged: it comes back by registering
		case age < OverduePeriods*period && !dead[n.ID]:
			late = append(late, target)
		default:
			ask = append(ask, target)
		}
	}
	return found, ask, late
}

// byLease judges overdue nodes where the lease is all the evidence that there is (server.lease_only): simulated nodes
// neither gossip nor listen, so that a knock would find nobody and the node would be taken for one whose agent died.
// They count as machines that live and whose agents do not answer: disconnected, and lost after the grace.
func byLease(snap *state.Snapshot, overdue []api.ProbeTarget) []finding {
	found := make([]finding, len(overdue))
	for i, t := range overdue {
		found[i] = finding{snap.Node(t.NodeID), sched.EvidenceAccepts, agreeing}
	}
	return found
}

// finding is what one round said of a node. A lease counts as much as enough rounds that agree.
type finding struct {
	node     *state.Node
	evidence sched.Evidence
	weight   int
}

// note keeps what a round said of nodes, and makes it evidence once enough rounds agree.
func (w *FailureDetector) note(found ...finding) {
	w.mu.Lock()
	defer w.mu.Unlock()
	news := false
	for _, f := range found {
		s := w.seen[f.node.ID]
		if s.boot != f.node.Boot { // what was seen was of an earlier life of the agent
			s = sighting{boot: f.node.Boot}
		}
		if s.candidate == f.evidence {
			s.rounds += f.weight
		} else {
			s.candidate, s.rounds = f.evidence, f.weight
		}
		if s.rounds >= agreeing && s.evidence != f.evidence {
			s.evidence, s.since = f.evidence, w.cfg.Now()
			news = true
		}
		s.rounds = min(s.rounds, agreeing)
		w.seen[f.node.ID] = s
	}
	if news {
		close(w.wakers)
		w.wakers = make(chan struct{})
	}
}

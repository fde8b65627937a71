package sched

import (
	"github.com/drover-io/drover/ingress/certplan"
	"github.com/drover-io/drover/network/sites"
	"github.com/drover-io/drover/nodes"
	"github.com/drover-io/drover/sched/internal/garbage"
	"github.com/drover-io/drover/sched/internal/variables"
	"github.com/drover-io/drover/state"
)

// Relays returns the relays that the cluster should have. settled means that the nodes have had time to probe the paths
// through the current ones.
func Relays(snap *state.Snapshot, settled bool) []state.Relay {
	return sites.ChooseRelays(snap, settled)
}

// CertificateOptions holds the leader's ACME settings.
type CertificateOptions certplan.Options

// UsesDNS reports whether a name is validated with a DNS-01 challenge.
func (o CertificateOptions) UsesDNS(name string) bool { return certplan.Options(o).UsesDNS(name) }

// Wishes returns the command that updates the set of hosts that need certificates to match the routes in table. It
// includes wildcards, and omits the hosts that they cover. left is the number of hosts omitted because of a limit.
func (o CertificateOptions) Wishes(
	snap *state.Snapshot, table *state.NetTable, date int64,
) (cmd state.WantCertificates, left int) {
	return certplan.Options(o).Wishes(snap, table, date)
}

// Warnings returns a warning for each name of a job that gets no certificate although the job requests one.
func (o CertificateOptions) Warnings(snap *state.Snapshot, job *state.Job) []string {
	return certplan.Options(o).Warnings(snap, job)
}

// DueCertificates returns the hosts whose certificates should be ordered now. The namespaces with the fewest recent
// orders come first, so that one cannot use up the cluster's limit; then renewals, then the hosts with the fewest
// failures. A certificate from a CA other than directory is replaced, because users often start with a staging CA that
// browsers do not trust.
func DueCertificates(snap *state.Snapshot, directory string, date int64) (hosts []string) {
	return certplan.Due(snap, directory, date)
}

// Evidence is the liveness of a node as determined from its lease and from probes.
// See docs/internals/failure-detection.md.
type Evidence string

// Kinds of evidence, best first. A node without evidence keeps its status.
const (
	EvidenceNone    Evidence = nodes.EvidenceNone
	EvidenceFresh   Evidence = nodes.EvidenceFresh   // the lease is current
	EvidenceAnswers Evidence = nodes.EvidenceAnswers // the lease has expired, but the agent responds to probes
	EvidenceAccepts Evidence = nodes.EvidenceAccepts // the lease has expired; the agent accepts connections only
	EvidenceRefused Evidence = nodes.EvidenceRefused // connections are refused: the agent died, containers may run
	EvidenceSilent  Evidence = nodes.EvidenceSilent  // unreachable from a quorum of voters, each probing separately
)

// Observation is the evidence about one node.
type Observation struct {
	NodeID   string
	Evidence Evidence
	Since    int64  // cluster time at which this evidence was first observed
	Boot     uint64 // the agent's boot counter; 0 if unknown
}

// NodeLoss updates the status of nodes from observations. Marking a node down is subject to the eviction guard, whose
// new state is returned as next. An operator's state.DeclareNodeLost bypasses NodeLoss, and a down node returns by
// registering. wake is the cluster time at which to call NodeLoss again, or 0 to wait for an observation to change.
func NodeLoss(
	snap *state.Snapshot, obs []Observation, g Guard, now int64, opts Options,
) (cmds []state.Command, next Guard, wake int64) {
	observed := make([]nodes.Observation, len(obs))
	for i, o := range obs {
		observed[i] = nodes.Observation{NodeID: o.NodeID, Evidence: string(o.Evidence), Since: o.Since, Boot: o.Boot}
	}

	opts = opts.orDefault()
	cmds, guard, wake := nodes.DecideLoss(snap, observed, nodes.Guard(g), now,
		nodes.LossOptions{LostAfter: opts.LostAfter, EvictionHold: opts.EvictionHold})
	return cmds, Guard(guard), wake
}

// States of the eviction guard for one pool.
const (
	GuardFree    = nodes.GuardFree    // failed nodes are marked down immediately
	GuardSlow    = nodes.GuardSlow    // nodes are marked down at a limited rate
	GuardHolding = nodes.GuardHolding // a network failure is likely, so no node is marked down
)

// Guard keeps a network failure from rescheduling every allocation at the same time. It records which nodes were
// recently marked down and which pools became unreachable. The zero value is ready to use. A returned Guard is
// immutable.
type Guard nodes.Guard

// GuardView is the state of the eviction guard as shown in the node status and metrics.
type GuardView struct {
	Pools []PoolGuardView
}

// PoolGuardView is the state of the eviction guard for one node pool.
type PoolGuardView nodes.PoolGuardView

// View returns the guard's state for display: one row for each pool that has any state, ordered by name.
func (g Guard) View() (v GuardView) {
	for _, p := range nodes.Guard(g).View() {
		v.Pools = append(v.Pools, PoolGuardView(p))
	}
	return v
}

// VariableCursor holds the state that RenewVariables keeps between calls. It is a cache: with the zero value,
// RenewVariables scans all jobs and returns the same result.
type VariableCursor variables.Cursor

// RenewVariables grants running allocations permission to apply pending changes: variables that were written or purged
// since their templates read them, and restarts that a template or a user has requested. An allocation that is not
// ready gets its grant immediately. The others get it within their group's disruption budget.
func RenewVariables(snap *state.Snapshot, c VariableCursor) ([]state.Command, VariableCursor) {
	cmds, next := variables.Renew(snap, variables.Cursor(c))
	return cmds, VariableCursor(next)
}

// PodCursor holds the state that RenewPods keeps between calls. It is a cache: with the zero value, RenewPods scans all
// jobs and returns the same result.
type PodCursor variables.PodCursor

// RenewPods creates a new version of each job whose long-running pods use a key of a variable that has changed. A
// paused deployment defers that. wake is the cluster time at which to call it again, or 0.
func RenewPods(snap *state.Snapshot, c PodCursor, now int64) (cmds []state.Command, next PodCursor, wake int64) {
	cmds, cursor, wake := variables.RenewPods(snap, variables.PodCursor(c), now)
	return cmds, PodCursor(cursor), wake
}

// Garbage returns at most one CollectGarbage command of limited size that removes rows that are no longer needed. The
// last allocation of every desired slot is always kept: without it, a completed batch job would run again.
func Garbage(snap *state.Snapshot, now int64) (cmds []state.Command, wake int64) {
	return garbage.Collect(snap, now, false)
}

// GarbageNow is like Garbage, but ignores retention periods, and also removes failed batch jobs.
func GarbageNow(snap *state.Snapshot, now int64) []state.Command {
	return garbage.CollectNow(snap, now)
}

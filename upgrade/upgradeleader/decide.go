package upgradeleader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// observation is the result of sending an agent its order. The zero value means that nothing is known.
type observation struct {
	report      *api.UpgradeReport
	unreachable bool // for long enough that the upgrade does not wait
}

// restartWindow is how long a node may take to restart, including a return to its previous binary. Its singletons keep
// their leases for as long, less the margin for the drift of clocks.
func restartWindow(u *state.Upgrade) time.Duration {
	return (upgrade.InstallTimeout + u.ReadyTimeout + time.Minute) * 5 / 4
}

// decision is the upgrade as one pass changes it.
type decision struct {
	state.Upgrade // Nodes is as before the pass
	nodes         map[string]*state.UpgradeNode
	machines      []*Machine // in the order of their restarts
	quorum        quorum
	seen          map[string]observation
	now           int64
}

// decide returns the next state of an upgrade, and whether it differs from u. seen holds the responses to the orders
// that were derived from u.
func decide(u *state.Upgrade, generation uint64, machines map[string]*Machine, seen map[string]observation,
	now int64) (_ state.UpdateUpgrade, changed bool) {
	d := &decision{Upgrade: *u, nodes: map[string]*state.UpgradeNode{}, seen: seen, now: now}
	d.machines = inOrder(machines, u.Rollback)
	d.quorum = quorumOf(d.machines)
	d.listNodes(machines)

	for _, m := range d.machines {
		if n := d.nodes[m.ID]; n != nil {
			d.observe(n, seen[m.ID])
		}
	}
	d.advance(generation)
	d.extendLeases()

	update := state.UpdateUpgrade{After: u.ModifyIndex, Time: now}
	update.Status, update.Reason, update.Version = d.Status, d.Reason, d.Version
	for _, old := range u.Nodes {
		if *d.nodes[old.ID] == old {
			delete(d.nodes, old.ID)
		}
	}
	for _, n := range d.nodes {
		update.Nodes = append(update.Nodes, *n)
	}
	slices.SortFunc(update.Nodes, func(a, b state.UpgradeNode) int { return cmp.Compare(a.ID, b.ID) })

	return update, len(update.Nodes) > 0 || d.Status != u.Status || d.Reason != u.Reason || d.Version != u.Version
}

// listNodes includes the machines that have joined during the upgrade, and marks those that have left.
func (d *decision) listNodes(machines map[string]*Machine) {
	for _, n := range d.Nodes {
		d.nodes[n.ID] = &n
		switch m := machines[n.ID]; {
		case m == nil:
			d.set(&n, state.UpgradeNodeRemoved, "")
		case n.Status == state.UpgradeNodeRemoved && !d.Ended():
			d.set(&n, state.UpgradeNodePending, "")
		}
	}

	for id, m := range machines {
		if d.nodes[id] == nil && d.Active() {
			d.nodes[id] = pendingNode(m)
		}
	}
}

func pendingNode(m *Machine) *state.UpgradeNode {
	return &state.UpgradeNode{ID: m.ID, Name: m.Name, Server: m.Server, From: m.Version, Version: m.Version,
		Status: state.UpgradeNodePending}
}

func (d *decision) set(n *state.UpgradeNode, status state.UpgradeNodeStatus, reason string) {
	if n.Status != status {
		n.Since = d.now
	}
	n.Status, n.Reason = status, fmt.Sprintf("%.1000s", reason)
}

// observe updates a node from its response.
func (d *decision) observe(n *state.UpgradeNode, o observation) {
	switch {
	case o.report != nil:
		d.applyReport(n, o.report)
	case o.unreachable:
		n.Unreachable = true
	}

	if window := restartWindow(&d.Upgrade); n.Status == state.UpgradeNodeRestarting && d.now > n.Since+int64(window) {
		d.set(n, state.UpgradeNodeFailed, fmt.Sprintf("it has not returned within %s of its restart", window))
	}
}

func (d *decision) applyReport(n *state.UpgradeNode, r *api.UpgradeReport) {
	current := r.ID == d.ID
	switch reason := d.manualReason(n, r); {
	case r.Status == state.UpgradeNodeRestarting: // perhaps for an earlier attempt
	case d.Ended() && n.Status == state.UpgradeNodeDone:
		keepsFiles := n.Server && filesNeeded(&d.Upgrade)
		n.Cleaned = r.ID == "" && !keepsFiles
	case (reason != "" || d.failedLate(n)) && d.needsNoChange(r):
		d.set(n, state.UpgradeNodeDone, "")
	case reason != "":
		d.set(n, state.UpgradeNodeManual, reason)
	case current:
		d.applyProgress(n, r)
	case n.Status != state.UpgradeNodeDone:
		d.set(n, state.UpgradeNodePending, "")
	}

	n.Unreachable, n.Version = false, fmt.Sprintf("%.100s", r.Version)
	if !n.ExtendLeases && !r.LeasesExtended {
		n.LeasesUntil = 0
	}
	if current && !d.Rollback && n.Server {
		d.Version = cmp.Or(d.Version, fmt.Sprintf("%.100s", r.NewVersion))
		if r.Runs(d.Files) {
			d.Version = n.Version
		}
	}
}

// manualReason returns why the upgrade leaves a node to an operator, or "". That does not change until the upgrade is
// repeated, so that a version which the operator installs is not replaced.
func (d *decision) manualReason(n *state.UpgradeNode, r *api.UpgradeReport) string {
	returnsLate := n.Unreachable && !d.Active() && !d.Rollback
	switch {
	case n.Status == state.UpgradeNodeManual:
		return cmp.Or(r.Refusal, n.Reason)
	case n.Status == state.UpgradeNodeRemoved: // the servers may have deleted the files
		return "it rejoined after the upgrade had ended"
	case d.Rollback && r.ID == d.ID && r.Status == state.UpgradeNodeDone && r.Runs(d.Files):
		return "it runs the new version, and has no previous binary"
	case r.ID == d.ID:
		return ""
	case returnsLate && n.From != "" && r.Version != n.From:
		return "its binary was replaced while it was unreachable"
	case returnsLate && n.From == "" && !n.Server && !d.upgradesFrom(r.Version):
		return "it returned with a version that no other node had"
	}
	return r.Refusal
}

func (d *decision) upgradesFrom(version string) bool {
	return slices.ContainsFunc(d.Nodes, func(n state.UpgradeNode) bool { return n.From == version })
}

// failedLate reports whether a node has failed after the upgrade was finalized.
func (d *decision) failedLate(n *state.UpgradeNode) bool {
	return d.Status == state.UpgradeFinalized && n.Status == state.UpgradeNodeFailed
}

// needsNoChange reports whether an agent runs the wanted binary without having carried out an order.
func (d *decision) needsNoChange(r *api.UpgradeReport) bool {
	if d.Rollback {
		return r.ID == "" && !r.Runs(d.Files)
	}
	return r.Runs(d.Files)
}

func (d *decision) applyProgress(n *state.UpgradeNode, r *api.UpgradeReport) {
	switch r.Status {
	case state.UpgradeNodeDone, state.UpgradeNodeFailed:
		d.set(n, r.Status, r.Reason)
	case state.UpgradeNodeVerified:
		awaitsOrder := n.Status == state.UpgradeNodeRestarting && mayRestart(d.Status)
		if r.Refusal != "" {
			d.set(n, state.UpgradeNodeManual, r.Refusal)
		} else if !awaitsOrder {
			d.set(n, r.Status, "")
		}
	}
}

// mayRestart reports whether nodes restart in an upgrade with this status.
func mayRestart(s state.UpgradeStatus) bool {
	return s != state.UpgradePreparing && s != state.UpgradeFailed
}

// with returns the machines whose nodes have one of the statuses, in order.
func (d *decision) with(statuses ...state.UpgradeNodeStatus) (machines []*Machine) {
	for _, m := range d.machines {
		if n := d.nodes[m.ID]; n != nil && slices.Contains(statuses, n.Status) {
			machines = append(machines, m)
		}
	}
	return machines
}

// reachable omits the machines that the upgrade does not wait for. A server that takes part in Raft is only slow.
func (d *decision) reachable(machines []*Machine) []*Machine {
	return slices.DeleteFunc(machines, func(m *Machine) bool { return d.nodes[m.ID].Unreachable && !m.CaughtUp })
}

// advance changes the status of the upgrade, and starts the next restarts.
func (d *decision) advance(generation uint64) {
	if d.Status == state.UpgradeFailed {
		return
	}
	if d.Reason = d.failure(generation); d.Reason != "" {
		if d.Status != state.UpgradeFinalized {
			d.Status = state.UpgradeFailed
		}
		return
	}
	if len(d.with(state.UpgradeNodeRestarting)) > 0 {
		return
	}

	remaining := d.reachable(d.with(state.UpgradeNodePending, state.UpgradeNodeVerified))
	for _, m := range remaining {
		if d.nodes[m.ID].Unreachable && d.Active() {
			d.Reason = fmt.Sprintf("waiting for server %s: it is running, but does not respond in time", m.Name)
		}
	}

	if d.Status == state.UpgradePreparing {
		if len(d.reachable(d.with(state.UpgradeNodePending))) > 0 {
			return
		}
		d.Status = state.UpgradeRunning
	}

	if len(remaining) > 0 {
		d.restartNext(remaining)
	} else if d.Status == state.UpgradeRunning {
		d.Status = state.UpgradeComplete
	}
}

// failure returns why no further node may restart, or "".
func (d *decision) failure(generation uint64) string {
	if failed := d.with(state.UpgradeNodeFailed); len(failed) > 0 {
		return fmt.Sprintf("node %s: %s", failed[0].Name, d.nodes[failed[0].ID].Reason)
	}
	if !d.Active() {
		return ""
	}

	if generation != d.Generation {
		return "the cluster was restored or recovered during the upgrade"
	}
	for _, m := range d.with(state.UpgradeNodeManual) {
		if m.Server && !d.Rollback {
			return fmt.Sprintf("server %s must be upgraded by hand: %s", m.Name, d.nodes[m.ID].Reason)
		}
	}
	return ""
}

// restartNext restarts one server or a batch of workers, if they have just responded.
func (d *decision) restartNext(remaining []*Machine) {
	first, limit := remaining[0], d.BatchSize
	if first.Server {
		limit = 1
		if awaited := d.quorum.awaited(first); awaited != nil {
			d.Reason = fmt.Sprintf("waiting for server %s: without it, restarting %s would lose quorum", awaited.Name,
				first.Name)
			return
		}
	}

	for _, m := range remaining {
		n := d.nodes[m.ID]
		ready := n.Status == state.UpgradeNodeVerified && d.seen[m.ID].report != nil
		if limit > 0 && ready && m.rank(d.Rollback) == first.rank(d.Rollback) && (m == first || !m.Server) {
			d.set(n, state.UpgradeNodeRestarting, "")
			limit--
		}
	}
}

// extendLeases extends the leases on the nodes that restart, and on all nodes if the cluster is about to have no
// leader.
func (d *decision) extendLeases() {
	window, restarting := int64(restartWindow(&d.Upgrade)), d.with(state.UpgradeNodeRestarting)
	var leaderless int64
	for _, m := range restarting {
		if m.Voter && d.quorum.lostByAnyRestart() {
			leaderless = d.nodes[m.ID].Since + window
		}
	}

	until := map[string]int64{}
	for _, m := range d.machines {
		if n := d.nodes[m.ID]; n != nil && (m.singletons || n.ExtendLeases) {
			until[m.ID] = leaderless
		}
	}
	for _, m := range restarting {
		until[m.ID] = d.nodes[m.ID].Since + window
	}

	for id, n := range d.nodes {
		n.ExtendLeases = until[id] > d.now
		if n.LeasesUntil = max(n.LeasesUntil, until[id]); n.LeasesUntil <= d.now {
			n.LeasesUntil = 0
		}
	}
}

package upgradeleader

import (
	"context"
	"fmt"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

// A restored state may be older than an upgrade that has extended leases, and may lack the nodes that hold them. No
// singleton starts until those leases must have expired, unless the earlier servers or an operator rule them out.

// restoreWait is how long a lease from before a restore may remain extended, on a node with a slow clock.
const restoreWait = upgrade.MaxLeaseExtension*5/4 + state.LeaseFenceAfter

// leaseSurvey is the result of querying the agents after a restore.
type leaseSurvey struct {
	generation    uint64
	enoughServers bool // have responded that one of them would know of an upgrade
	upgrading     bool // an upgrade was unfinished
	// extendedAt is when an agent last reported an extended lease, whose task may still be stopping.
	extendedAt time.Time
	extended   bool // in the latest round
}

func (s *leaseSurvey) clear(snap *state.Snapshot) bool {
	ruledOut := snap.LostNodesDeclared() || s.enoughServers && !s.upgrading
	return ruledOut && !s.extended && time.Since(s.extendedAt) > state.LeaseFenceAfter
}

// DelaysSingletons reports whether a lease from before a restore may still be extended. It is safe for concurrent use.
func (c *Controller) DelaysSingletons(snap *state.Snapshot) bool {
	if snap.RestoredAt() == 0 || c.restoreWaitLeft(snap) <= 0 {
		return false
	}
	s := c.survey.Load()
	return s == nil || s.generation != snap.Generation() || !s.clear(snap)
}

func (c *Controller) restoreWaitLeft(snap *state.Snapshot) time.Duration {
	return restoreWait - time.Duration(c.cfg.Now()-snap.RestoredAt())
}

// surveyLeases queries the agents for as long as singletons are delayed.
func (c *Controller) surveyLeases(ctx context.Context, snap *state.Snapshot) {
	if !c.DelaysSingletons(snap) {
		return
	}

	machines := inOrder(machinesOf(snap, c.cfg.Servers()), false)
	queries := map[*Machine]api.UpgradeOrder{}
	for _, m := range machines {
		if m.Addr != "" || !m.Down {
			queries[m] = api.UpgradeOrder{}
		}
	}
	seen := c.send(ctx, queries, requestTimeout)

	last := leaseSurvey{generation: snap.Generation()}
	if s := c.survey.Load(); s != nil && s.generation == last.generation {
		last = *s
	}
	c.survey.Store(last.updated(snap, machines, seen, time.Now()))
}

// updated returns the survey after a round of queries. A server has the files of an upgrade from before the first
// restart until the last extension has ended. Workers rule out nothing, because an upgrade does not wait for them.
func (s leaseSurvey) updated(
	snap *state.Snapshot, machines []*Machine, seen map[string]observation, now time.Time,
) *leaseSurvey {
	restoredAt, servers := firstRestore(snap), 0
	s.extended = false
	if u := snap.Upgrade(); u != nil && !u.Ended() {
		s.upgrading = true
	}

	for _, m := range machines {
		report := seen[m.ID].report
		if report == nil {
			continue
		}

		s.upgrading = s.upgrading || report.ID != "" || m.Server && report.HasFiles
		if report.LeasesExtended {
			s.extended, s.extendedAt = true, now
		}
		if member := snap.TrustedNode(m.ID); m.Server && (member == nil || member.Time < restoredAt) {
			servers++
		}
	}

	s.enoughServers = servers >= serversNeeded(snap, restoredAt)
	return &s
}

// serversNeeded returns how many of the earlier servers cannot all have missed an upgrade, which needs a quorum besides
// the server that restarts.
func serversNeeded(snap *state.Snapshot, restoredAt int64) int {
	servers := 0
	for member := range snap.TrustedNodes() {
		if member.Server && joinedBefore(snap, member.NodeID, restoredAt) {
			servers++
		}
	}
	return max(servers/2, 1)
}

// firstRestore returns the time of the latest restore, or of an `up --restore` shortly before it, whose server still
// knows nothing of earlier leases. Such a server has no invitation, although other members are older.
func firstRestore(snap *state.Snapshot) int64 {
	first, oldest := snap.RestoredAt(), snap.RestoredAt()
	for member := range snap.TrustedNodes() {
		oldest = min(oldest, member.Time)
	}

	since := max(oldest, snap.RestoredAt()-int64(restoreWait))
	for member := range snap.TrustedNodes() {
		if member.Server && member.Invitation == "" && member.Time > since {
			first = min(first, member.Time)
		}
	}
	return first
}

// joinedBefore reports whether an agent was in the cluster before a restore. It may have joined again since.
func joinedBefore(snap *state.Snapshot, id string, restoredAt int64) bool {
	member, node := snap.TrustedNode(id), snap.Node(id)
	if member == nil || member.Time < restoredAt {
		return true
	}
	return node != nil && node.CreateIndex <= member.CreateIndex
}

// RestoreWarnings explains why singletons are delayed, if they are. It is safe for concurrent use.
func (c *Controller) RestoreWarnings(snap *state.Snapshot) []state.Problem {
	s, recorded := c.survey.Load(), c.recordedWaitLeft(snap)
	left := recorded
	if s != nil && c.DelaysSingletons(snap) {
		left = max(left, c.restoreWaitLeft(snap))
	}
	if left <= 0 || !hasSingletons(snap) {
		return nil
	}

	p := state.Problem{
		Kind: state.ProblemUpgrade, Subject: state.Subject{Type: "cluster", Name: "Singletons"},
		What: fmt.Sprintf("cannot start for about %s", left.Round(time.Second)),
		Why:  "An upgrade before the restore may have extended the leases of singletons that are still running.",
	}
	if recorded <= 0 && !snap.LostNodesDeclared() {
		text := "If every machine that has not returned is powered off, also one that joined after the backup"
		if len(snap.AwaitedNodes()) > 0 {
			text += ", remove them permanently"
		}
		p.Suggestions = []state.Suggested{{Text: text, Command: wording.Command("backup restore --lost-nodes", "")}}
	}
	return []state.Problem{p}
}

// recordedWaitLeft returns how long liveness.SingletonLeases waits for the extensions from before the restore that the
// state has. Declaring a node lost does not shorten that.
func (c *Controller) recordedWaitLeft(snap *state.Snapshot) (left time.Duration) {
	u := snap.Upgrade()
	if u == nil {
		return 0
	}

	for _, n := range u.Nodes {
		if began := n.LeasesUntil - int64(restartWindow(u)); n.LeasesUntil != 0 && began <= snap.RestoredAt() {
			left = max(left, time.Duration(n.LeasesUntil-c.cfg.Now())+state.LeaseFenceAfter)
		}
	}
	return left
}

func hasSingletons(snap *state.Snapshot) bool {
	for range snap.LeasedAllocs() {
		return true
	}
	return false
}

package upgrades

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/cause"
	"github.com/drover-io/drover/internal/domain/upgrade"
	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// A restored state may be older than an upgrade that has extended leases. No singleton starts until those leases must
// have expired, unless the agents from before the restore rule them out.

const (
	// restoreWait is how long a lease from before a restore may remain extended, on a node with a slow clock.
	restoreWait = upgrade.MaxLeaseExtension*5/4 + state.LeaseFenceAfter
	// maxNamedNodes limits the nodes in a message.
	maxNamedNodes = 5
)

// leaseSurvey is the result of querying the agents after a restore.
type leaseSurvey struct {
	generation uint64
	suspects   []*Machine // they may hold an extended lease
	// unknownUpgrade means that the state lacks an upgrade, and so may also lack a node that took part in it.
	unknownUpgrade bool
	// extendedAt is when an agent last reported an extended lease, whose task may still be stopping.
	extendedAt time.Time
}

func (s *leaseSurvey) clear() bool {
	return len(s.suspects) == 0 && !s.unknownUpgrade && time.Since(s.extendedAt) > state.LeaseFenceAfter
}

// DelaysSingletons reports whether a lease from before a restore may still be extended. It is safe for concurrent use.
func (c *Controller) DelaysSingletons(snap *state.Snapshot) bool {
	if snap.RestoredAt() == 0 || snap.Level() < feature.Upgrades || c.restoreWaitLeft(snap) <= 0 {
		return false
	}
	s := c.survey.Load()
	return s == nil || s.generation != snap.Generation() || !s.clear()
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
	queries := map[*Machine]upgrade.Order{}
	for _, m := range machines {
		queries[m] = upgrade.Order{}
	}
	seen := c.send(ctx, queries, requestTimeout)

	last := leaseSurvey{generation: snap.Generation()}
	if s := c.survey.Load(); s != nil && s.generation == last.generation {
		last = *s
	}
	c.survey.Store(last.updated(snap, machines, seen, time.Now()))
}

// updated returns the survey after a round of queries.
//
// Every reachable agent records an upgrade before the first one restarts, so agents without a record can rule out
// extensions on those that do not respond. A worker may have been down during the upgrade, so it counts only for the
// servers that the restore has replaced.
func (s leaseSurvey) updated(
	snap *state.Snapshot, machines []*Machine, seen map[string]observation, now time.Time,
) *leaseSurvey {
	u, restoredAt := snap.Upgrade(), firstRestore(snap)
	s.suspects = nil
	var unreachable []*Machine
	var servers, workers int // from before the restore, that have responded

	for _, m := range machines {
		report := seen[m.ID].report
		if report != nil { // an agent that seems new may have joined after the snapshot was saved
			s.record(u, m, report, now)
		}

		switch {
		case seen[m.ID].tooOld || !joinedBefore(snap, m.ID, restoredAt):
		case report == nil:
			if n := snap.Node(m.ID); n != nil && n.StatusCause != cause.DeclaredLost {
				unreachable = append(unreachable, m)
			}
		case m.Server:
			servers++
		case report.Refusal == "": // an upgrade skips the workers that refuse it
			workers++
		}
	}

	allRuledOut := servers >= serversNeeded(snap, restoredAt)
	for _, m := range unreachable {
		member := snap.TrustedNode(m.ID)
		serverRuledOut := member != nil && member.Server && servers+workers > 0
		if ruledOut := allRuledOut || serverRuledOut; !ruledOut || mayBeUpgrading(snap, m.ID) {
			s.suspects = append(s.suspects, m)
		}
	}
	return &s
}

// record notes the signs of an extension in an agent's report. u may be nil.
func (s *leaseSurvey) record(u *state.Upgrade, m *Machine, report *upgrade.Report, now time.Time) {
	if report.LeasesExtended {
		s.suspects, s.extendedAt = append(s.suspects, m), now
	}
	known := report.ID == "" || u != nil && report.ID == u.ID
	s.unknownUpgrade = s.unknownUpgrade || !known
}

// mayBeUpgrading reports whether the state's upgrade may have restarted a node since the state was saved. A node that
// was down is upgraded when it returns, even if the upgrade has ended.
func mayBeUpgrading(snap *state.Snapshot, id string) bool {
	u, status := snap.Upgrade(), snap.UpgradeNode(id).Status
	late := status == state.UpgradeNodePending || status == state.UpgradeNodeVerified
	return u != nil && (!u.Ended() || late)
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
		What: fmt.Sprintf("cannot start for up to %s", left.Round(time.Second)),
		Why:  "An upgrade before the restore may have extended the leases of singletons that are still running.",
	}
	if recorded > 0 || s.unknownUpgrade || len(s.suspects) == 0 {
		return []state.Problem{p}
	}

	var names []string
	for _, m := range s.suspects[:min(len(s.suspects), maxNamedNodes)] {
		names = append(names, m.Name)
		p.Suggestions = append(p.Suggestions, state.Suggested{
			Text:    "If " + m.Name + " is powered off, declare it lost",
			Command: suggest.Command("node lost", "", m.ID),
		})
	}
	p.Why += " The nodes that may have such a lease include " + strings.Join(names, ", ") +
		", and any that the restored state lacks. If an upgrade was in progress, power those off too."
	return []state.Problem{p}
}

// recordedWaitLeft returns how long package fencing waits for the extensions from before the restore that the state
// has. Declaring a node lost does not shorten that.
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

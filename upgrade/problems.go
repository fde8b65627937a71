package upgrade

import (
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/status"
)

// Problems reports an unfinished upgrade, and the agents that are too old for the cluster.
func Problems(
	snap *state.Snapshot, date int64, visible func(namespace string) bool,
) (problems, warnings []state.Problem) {
	problems, warnings = checkProgress(snap, date, visible)
	agentProblems, agentWarnings := checkOldAgents(snap)
	return append(problems, agentProblems...), append(warnings, agentWarnings...)
}

// checkProgress reports an upgrade that has failed, is waiting, or is not finalized.
func checkProgress(snap *state.Snapshot, date int64, visible func(string) bool) (problems, warnings []state.Problem) {
	u := snap.Upgrade()
	if u == nil {
		return nil, nil
	}

	name := "upgrade"
	if u.Rollback {
		name = "rollback of the upgrade"
	}
	p := state.Problem{
		Kind: state.ProblemUpgrade, Subject: status.ClusterSubject(), Why: wording.Sentence(u.Reason),
		Suggestions: []state.Suggested{{Text: "See the progress of each node", Command: "drover upgrade status"}},
	}
	rollback := state.Suggested{Text: "Return to the previous version", Command: "drover upgrade rollback"}
	nodeFailed := slices.ContainsFunc(u.Nodes, func(n state.UpgradeNode) bool {
		return n.Status == state.UpgradeNodeFailed
	})

	switch {
	case u.Status == state.UpgradeFailed:
		p.What, p.Suggestions = name+" has failed", append(p.Suggestions, rollback)
		problems = append(problems, p)
	case nodeFailed:
		p.What = "upgrade has failed on a node that returned later"
		problems = append(problems, p)
	case u.Reason != "":
		p.What = name + " is waiting"
		warnings = append(warnings, p)
	case u.Status == state.UpgradeComplete && !u.Rollback:
		p.What = "upgrade is not finalized"
		p.Why = "Until then, features that change the cluster's stored state are unavailable."
		p.Suggestions = []state.Suggested{{Text: "Keep the new version", Command: "drover upgrade finalize"}, rollback}
		warnings = append(warnings, p)
		warnings = append(warnings, expiringSnapshots(snap, date, visible)...)
	}
	return problems, warnings
}

// expiringSnapshots warns about the snapshots that expire as soon as the level rises. The subjects are namespaces,
// because `drover upgrade finalize` prints such warnings before it asks, also in the previous release.
func expiringSnapshots(snap *state.Snapshot, date int64, visible func(string) bool) (warnings []state.Problem) {
	if snap.Level() >= feature.DefaultSnapshots {
		return nil
	}

	for ns := range snap.Namespaces() {
		var jobs []string
		for j := range snap.JobsByPrefix(ns.Name, "") {
			if hasExpiringSnapshot(snap, j, date) {
				jobs = append(jobs, j.ID)
			}
		}

		if len(jobs) > 0 && visible(ns.Name) {
			warnings = append(warnings, state.Problem{
				Kind: state.ProblemUpgrade, Subject: state.Subject{Type: "namespace", ID: ns.Name, Name: ns.Name},
				What: "finalizing deletes the snapshots of updates that are older than a week",
				Why: "To keep one, first export it with `drover volume export --snapshot`. Jobs: " +
					strings.Join(jobs, ", ") + ".",
			})
		}
	}
	return warnings
}

func hasExpiringSnapshot(snap *state.Snapshot, j *state.Job, date int64) bool {
	expires := func(u state.UpdateSnapshot) bool {
		return u.Taken() && time.Duration(date-u.Time) > state.UpdateSnapshotAge
	}
	for d := range snap.Deployments(j) {
		if slices.ContainsFunc(slices.Concat(d.Rollout.Snapshots, d.Rollout.LaterSnapshots), expires) {
			return true
		}
	}
	return false
}

// checkOldAgents reports the nodes that last registered with an agent that the servers no longer accept.
func checkOldAgents(snap *state.Snapshot) (problems, warnings []state.Problem) {
	for n := range snap.PresentNodes() {
		if n.Level >= feature.MinLevel {
			continue
		}

		p := state.Problem{
			Kind: state.ProblemUpgrade, Subject: status.NodeSubject(n), What: "agent is too old for the cluster",
			Why: "The node gets no new allocations, and goes down when its agent next has to register. Upgrade the " +
				"agent to Drover " + feature.MinRelease + " by hand, which restarts no task.",
		}
		if n.Status == state.NodeStatusDown { // which is a problem already
			p.Why = "The node cannot return until you upgrade its agent to Drover " + feature.MinRelease + " by hand."
			warnings = append(warnings, p)
		} else {
			problems = append(problems, p)
		}
	}
	return problems, warnings
}

package health

import (
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// checkUpgrade reports an upgrade that has failed, is waiting, or is not finalized.
func (o *overview) checkUpgrade() {
	u := o.snap.Upgrade()
	if u == nil {
		return
	}

	name := "upgrade"
	if u.Rollback {
		name = "rollback of the upgrade"
	}
	p := state.Problem{
		Kind: state.ProblemUpgrade, Subject: clusterSubject(), Why: wording.Sentence(u.Reason),
		Suggestions: []state.Suggested{{Text: "See the progress of each node", Command: "drover upgrade status"}},
	}
	rollback := state.Suggested{Text: "Return to the previous version", Command: "drover upgrade rollback"}
	nodeFailed := slices.ContainsFunc(u.Nodes, func(n state.UpgradeNode) bool {
		return n.Status == state.UpgradeNodeFailed
	})

	switch {
	case u.Status == state.UpgradeFailed:
		p.What, p.Suggestions = name+" has failed", append(p.Suggestions, rollback)
		o.add(p)
	case nodeFailed:
		p.What = "upgrade has failed on a node that returned later"
		o.add(p)
	case u.Reason != "":
		p.What = name + " is waiting"
		o.warn(p)
	case u.Status == state.UpgradeComplete && !u.Rollback:
		p.What = "upgrade is not finalized"
		p.Why = "Until then, features that change the cluster's stored state are unavailable."
		p.Suggestions = []state.Suggested{{Text: "Keep the new version", Command: "drover upgrade finalize"}, rollback}
		o.warn(p)
		o.checkExpiringSnapshots()
	}
}

// checkExpiringSnapshots warns about the snapshots that expire as soon as the level rises. The subjects are namespaces,
// because `drover upgrade finalize` prints such warnings before it asks, also in the previous release.
func (o *overview) checkExpiringSnapshots() {
	if o.snap.Level() >= feature.DefaultSnapshots {
		return
	}

	for ns := range o.snap.Namespaces() {
		var jobs []string
		for j := range o.snap.JobsByPrefix(ns.Name, "") {
			if o.hasExpiringSnapshot(j) {
				jobs = append(jobs, j.ID)
			}
		}

		if len(jobs) > 0 && o.visible(ns.Name) {
			o.warn(state.Problem{
				Kind: state.ProblemUpgrade, Subject: state.Subject{Type: "namespace", ID: ns.Name, Name: ns.Name},
				What: "finalizing deletes the snapshots of updates that are older than a week",
				Why: "To keep one, first export it with `drover volume export --snapshot`. Jobs: " +
					strings.Join(jobs, ", ") + ".",
			})
		}
	}
}

func (o *overview) hasExpiringSnapshot(j *state.Job) bool {
	expires := func(u state.UpdateSnapshot) bool {
		return u.Taken() && time.Duration(o.snap.Date(o.now)-u.Time) > state.UpdateSnapshotAge
	}
	for d := range o.snap.Deployments(j) {
		if slices.ContainsFunc(slices.Concat(d.Rollout.Snapshots, d.Rollout.LaterSnapshots), expires) {
			return true
		}
	}
	return false
}

// checkOldAgents reports the nodes that last registered with an agent that the servers no longer accept.
func (o *overview) checkOldAgents() {
	for n := range o.snap.PresentNodes() {
		if n.Level >= feature.MinLevel {
			continue
		}

		p := state.Problem{
			Kind: state.ProblemUpgrade, Subject: nodeSubject(n), What: "agent is too old for the cluster",
			Why: "The node gets no new allocations, and goes down when its agent next has to register. Upgrade the " +
				"agent to Drover " + feature.MinRelease + " by hand, which restarts no task.",
		}
		if n.Status == state.NodeStatusDown { // which is a problem already
			p.Why = "The node cannot return until you upgrade its agent to Drover " + feature.MinRelease + " by hand."
			o.warn(p)
		} else {
			o.add(p)
		}
	}
}

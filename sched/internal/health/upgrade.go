package health

import (
	"slices"

	"github.com/drover-io/drover/internal/sentence"
	"github.com/drover-io/drover/state"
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
		Kind: state.ProblemUpgrade, Subject: clusterSubject(), Why: sentence.From(u.Reason),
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
	}
}

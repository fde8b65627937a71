package health

import (
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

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

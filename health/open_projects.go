package health

import (
	"fmt"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/status"
)

// maxOpenProjects limits the warnings of checkProjectNetworks.
const maxOpenProjects = 50

// checkProjectNetworks reports the Compose projects whose networks do not block traffic.
func (o *overview) checkProjectNetworks() {
	if o.snap.Level() < feature.ClosedNetworks { // none can be closed yet
		return
	}

	open, oldNodes := 0, o.nodesWithoutNetworks()
	for j := range o.snap.Jobs() {
		switch {
		case j.Stop || !o.visible(j.Namespace):
		case j.NetworksClosed && len(oldNodes) > 0:
			o.checkEnforced(j, oldNodes)
		case open < maxOpenProjects && j.IsOpenProject():
			open++
			o.warn(state.Problem{
				Kind: state.ProblemNetwork, Subject: status.JobSubject(j), What: "the project's networks are open",
				Why: "It was applied with an earlier release, so other jobs can connect to all of its services. " +
					"List those that need to in x-drover.allow_jobs.",
				Suggestions: []state.Suggested{{
					Text:    "In its directory, close them without a restart",
					Command: wording.Command("apply -f . --close-networks", j.Namespace),
				}},
			})
		}
	}
}

// nodesWithoutNetworks returns the names of the nodes whose agents ignore Compose networks, by ID.
func (o *overview) nodesWithoutNetworks() map[string]string {
	names := map[string]string{}
	for n := range o.snap.Nodes() {
		if n.Level < feature.ClosedNetworks && n.Status != state.NodeStatusDown {
			names[n.ID] = n.Name
		}
	}
	return names
}

// checkEnforced reports a closed project that has a pod on one of those nodes.
func (o *overview) checkEnforced(j *state.Job, oldNodes map[string]string) {
	for a := range o.snap.AllocsByJob(j.Namespace, j.ID) {
		if name := oldNodes[a.NodeID]; name != "" && a.Slot > 0 && !a.TerminalClient() {
			o.warn(state.Problem{
				Kind: state.ProblemNetwork, Subject: status.JobSubject(j),
				What: "the project's networks are open on a node",
				Why:  fmt.Sprintf("The agent on %s is too old to enforce them. Upgrade it.", name),
			})
			return
		}
	}
}

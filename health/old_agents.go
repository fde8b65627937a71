package health

import (
	"fmt"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
	"github.com/drover-io/drover/status"
)

// checkOldAgents reports the rules of the network that agents of an earlier release ignore. Compose networks and
// isolated namespaces have their own checks.
func (o *overview) checkOldAgents() {
	reported := map[state.JobKey]bool{}
	for n := range o.snap.Nodes() {
		if n.Status == state.NodeStatusDown || o.snap.IsFormerMember(n.ID) {
			continue
		}

		if n.Level < feature.PassiveOutbound && o.snap.NoOutbound() {
			o.add(state.Problem{
				Kind: state.ProblemNetwork, Subject: state.Subject{Type: "node", ID: n.ID, Name: n.Name},
				What: "its jobs can reach the outside from a passive cluster",
				Why:  "Its agent is too old to prevent that, and they have the original's secrets. Upgrade it.",
			})
		}
		if n.Level < feature.RoutedPorts && o.snap.Level() >= feature.RoutedPorts {
			o.checkRoutedPorts(n, reported)
		}
	}
}

// checkRoutedPorts reports the jobs whose routes can be bypassed at an old node, unless they are reported already.
func (o *overview) checkRoutedPorts(n *state.Node, reported map[state.JobKey]bool) {
	table := &state.NetTable{Ingress: o.snap.IngressConfig()}
	for a := range o.snap.AllocsByNode(n.ID) {
		k, j := state.JobKey{Namespace: a.Namespace, ID: a.JobID}, o.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
		if reported[k] || a.TerminalClient() || !o.visible(a.Namespace) || len(table.ClosedPorts(j, a, n)) == 0 {
			continue
		}

		reported[k] = true
		o.warn(state.Problem{
			Kind: state.ProblemNetwork, Subject: status.JobSubject(j), What: "clients can bypass its route on a node",
			Why: fmt.Sprintf("The agent on %s is too old to close the port behind the route. Upgrade it.", n.Name),
		})
	}
}

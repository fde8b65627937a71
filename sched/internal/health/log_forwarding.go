package health

import (
	"fmt"

	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// checkLogForwarding reports one problem for all nodes that cannot forward task logs, with the oldest error.
func (o *overview) checkLogForwarding() {
	var ids []string
	var oldest state.Condition
	nodes := map[string]state.Subject{}
	for n := range o.snap.Nodes() {
		for _, c := range n.Conditions {
			if c.Code != state.ConditionLogForwardingFailing || n.Status != state.NodeStatusReady {
				continue
			}
			if len(ids) == 0 || c.Since < oldest.Since {
				oldest = c
			}
			ids, nodes[n.ID] = append(ids, n.ID), nodeSubject(n)
		}
	}
	if len(ids) == 0 {
		return
	}

	oldest.Message = fmt.Sprintf("on %s: %s", machineNames(ids, nodes), oldest.Message)
	p := describe(state.ProblemNode, clusterSubject(), oldest)
	p.What, p.NodeIDs = "task logs are not being forwarded", ids
	p.Suggestions = []state.Suggested{
		{Text: "View the destination", Command: suggest.Command("operator logs get-config", "")},
	}
	o.out.Problems = append(o.out.Problems, p)
}

// checkOldForwarders reports the nodes whose agents ignore the destination of task logs.
func (o *overview) checkOldForwarders() {
	if o.snap.LogSettings().Endpoint == "" {
		return
	}

	var ids []string
	nodes := map[string]state.Subject{}
	for _, n := range o.agentsBelow(feature.LogSettings) {
		ids, nodes[n.ID] = append(ids, n.ID), nodeSubject(n)
	}
	if len(ids) == 0 {
		return
	}

	o.out.Problems = append(o.out.Problems, state.Problem{
		Kind: state.ProblemNode, Subject: clusterSubject(), What: "older agents do not forward task logs", NodeIDs: ids,
		Why: fmt.Sprintf("Upgrade the agent on %s. It then sends what its log files still hold.",
			machineNames(ids, nodes)),
	})
}

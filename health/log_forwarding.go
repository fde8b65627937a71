package health

import (
	"fmt"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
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
			ids, nodes[n.ID] = append(ids, n.ID), status.NodeSubject(n)
		}
	}
	if len(ids) == 0 {
		return
	}

	oldest.Message = fmt.Sprintf("on %s: %s", machineNames(ids, nodes), oldest.Message)
	p := describe(state.ProblemNode, status.ClusterSubject(), oldest)
	p.What, p.NodeIDs = "task logs are not being forwarded", ids
	p.Suggestions = []state.Suggested{
		{Text: "View the destination", Command: wording.Command("operator logs get-config", "")},
	}
	o.out.Problems = append(o.out.Problems, p)
}

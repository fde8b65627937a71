package health

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// checkDuplicates reports the nodes whose data directory was or may have been copied, whatever their status.
func (o *overview) checkDuplicates() {
	cluster := &o.out.Cluster
	for _, id := range slices.Sorted(maps.Keys(cluster.Conditions)) {
		for _, c := range cluster.Conditions[id] {
			if c.Code != state.ConditionDuplicateNode && !isPendingCheck(c) {
				continue
			}

			p := describe(state.ProblemNode, o.machineSubject(id), c)
			if c.Subject != "" {
				p.Suggestions = []state.Suggested{{
					Text:    "To continue with the clone's data instead, stop the original and run on the clone",
					Command: wording.Command("node adopt", "", c.Subject),
				}}
			}
			o.out.Problems = append(o.out.Problems, p)
		}
	}
}

func isPendingCheck(c state.Condition) bool { return c.Code == state.ConditionCloneCheckPending }

// awaitsCloneCheck reports whether a machine reaches the leader, although its node may not be ready.
func (o *overview) awaitsCloneCheck(id string) bool {
	return slices.ContainsFunc(o.out.Cluster.Conditions[id], isPendingCheck)
}

// machineSubject returns the node with an ID, or else the server.
func (o *overview) machineSubject(id string) state.Subject {
	if n := o.snap.Node(id); n != nil {
		return status.NodeSubject(n)
	}

	subject := state.Subject{Type: "server", ID: id, Name: id}
	for _, s := range o.out.Cluster.Servers {
		if s.ID == id {
			subject.Name = s.Name
		}
	}
	return subject
}

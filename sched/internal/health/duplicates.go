package health

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// checkDuplicates reports the nodes whose data directory was copied to another machine, whatever their status.
func (o *overview) checkDuplicates() {
	cluster := &o.out.Cluster
	for _, id := range slices.Sorted(maps.Keys(cluster.Conditions)) {
		for _, c := range cluster.Conditions[id] {
			if c.Code != state.ConditionDuplicateNode {
				continue
			}

			p := describe(state.ProblemNode, o.machineSubject(id), c)
			if c.Subject != "" {
				p.Suggestions = []state.Suggested{{
					Text:    "To continue with the clone's data instead, stop the original and run on the clone",
					Command: suggest.Command("node adopt", "", c.Subject),
				}}
			}
			o.out.Problems = append(o.out.Problems, p)
		}
	}
}

// machineSubject returns the node with an ID, or else the server.
func (o *overview) machineSubject(id string) state.Subject {
	if n := o.snap.Node(id); n != nil {
		return nodeSubject(n)
	}

	subject := state.Subject{Type: "server", ID: id, Name: id}
	for _, s := range o.out.Cluster.Servers {
		if s.ID == id {
			subject.Name = s.Name
		}
	}
	return subject
}

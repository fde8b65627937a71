package health

import (
	"slices"
	"strings"

	"github.com/drover-io/drover/internal/condition"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// FailureTolerance returns how many more voters can fail, counting those that are alive but do not replicate as failed.
func FailureTolerance(cluster *state.ClusterHealth) int {
	stopsVoter := func(c state.Condition) bool { return condition.KindOf(c.Code).StopsVoter }

	tolerance := cluster.MayFail
	for _, s := range cluster.Servers {
		if s.Alive && s.Voter && slices.ContainsFunc(cluster.Conditions[s.ID], stopsVoter) {
			tolerance--
		}
	}
	return max(0, tolerance)
}

// Conditions returns a problem for each condition of a ready node or a live server. Their times are wall-clock times.
func Conditions(snap *state.Snapshot, cluster *state.ClusterHealth) (problems []state.Problem) {
	for n := range snap.Nodes() {
		if n.Status != state.NodeStatusReady {
			continue
		}
		for _, c := range n.Conditions {
			problems = append(problems, nodeProblem(n, c))
		}
	}

	for _, s := range cluster.Servers {
		n, all := snap.Node(s.ID), cluster.Conditions[s.ID]
		logFails := slices.ContainsFunc(all, func(c state.Condition) bool {
			return c.Code == state.ConditionRaftLogFailing
		})

		for _, c := range all {
			listedWithNode := n != nil && n.Status == state.NodeStatusReady && n.HasCondition(c.Code)
			causeIsKnown := logFails && c.Code == state.ConditionNotReplicating
			if s.Alive && !listedWithNode && !causeIsKnown {
				problems = append(problems, serverProblem(s, c))
			}
		}
	}
	return problems
}

func nodeProblem(n *state.Node, c state.Condition) state.Problem {
	p := describe(state.ProblemNode, state.Subject{Type: "node", ID: n.ID, Name: n.Name}, c)
	if n.Drain == nil {
		p.Suggestions = []state.Suggested{
			{Text: "Move its allocations to other nodes", Command: suggest.Command("node drain", "", n.Name)},
		}
	}
	return p
}

func serverProblem(s state.ServerHealth, c state.Condition) state.Problem {
	return describe(state.ProblemServer, state.Subject{Type: "server", ID: s.ID, Name: s.Name}, c)
}

func describe(problemKind string, subject state.Subject, c state.Condition) state.Problem {
	kind := condition.KindOf(c.Code)
	return state.Problem{
		Kind: problemKind, Condition: c.Code, Subject: subject, Since: c.Since,
		What: subject.Type + " " + kind.Summary,
		Why:  strings.TrimSpace(string(c.Code) + ": " + c.Message + ". " + kind.Advice),
	}
}

package health

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// sortBySeverity sorts problems by kind, and the newest first within a kind.
func sortBySeverity(problems []state.Problem) {
	order := []string{
		state.ProblemNoLeader, state.ProblemHeld, state.ProblemNode, state.ProblemServer,
		state.ProblemVolume, state.ProblemPlugin, state.ProblemUnplaced, state.ProblemFailing, state.ProblemService,
		state.ProblemRollout, state.ProblemResize, state.ProblemStop, state.ProblemVariable, state.ProblemPromote,
		state.ProblemScaling, state.ProblemCertificate,
		state.ProblemDriver, state.ProblemEncryption, state.ProblemNetwork, state.ProblemMTU, state.ProblemDNS,
	}
	slices.SortStableFunc(problems, func(a, b state.Problem) int {
		return cmp.Or(slices.Index(order, a.Kind)-slices.Index(order, b.Kind), cmp.Compare(b.Since, a.Since))
	})
}

// groupByCause returns at most maxProblems of the sorted problems, each cause followed by its consequences. A group is
// as severe as its first member. Consequences are omitted before causes are.
func groupByCause(sorted []state.Problem) []state.Problem {
	var order []string
	groups := map[string][]state.Problem{}
	for _, p := range sorted {
		id := cmp.Or(p.Cause, p.ID)
		if groups[id] == nil {
			order, groups[id] = append(order, id), make([]state.Problem, 1)
		}

		if p.Cause == "" {
			groups[id][0] = p
		} else {
			groups[id] = append(groups[id], p)
		}
	}

	order = chooseCauses(order, func(id string) string { return groups[id][0].Kind })
	spare := maxProblems - len(order)

	listed := []state.Problem{}
	for _, id := range order {
		consequences := min(spare, len(groups[id])-1)
		listed = append(listed, groups[id][:1+consequences]...)
		spare -= consequences
	}
	return listed
}

// chooseCauses keeps maxProblems of the IDs, in order. It takes one of each kind in turn, so that many problems of one
// kind, such as dead nodes, do not hide the others.
func chooseCauses(ids []string, kindOf func(id string) string) []string {
	if len(ids) <= maxProblems {
		return ids
	}

	seen, turn := map[string]int{}, map[string]int{}
	for _, id := range ids {
		turn[id] = seen[kindOf(id)]
		seen[kindOf(id)]++
	}

	chosen := slices.SortedStableFunc(slices.Values(ids), func(a, b string) int { return turn[a] - turn[b] })
	return slices.DeleteFunc(ids, func(id string) bool { return !slices.Contains(chosen[:maxProblems], id) })
}

package health

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
)

// severityOrder returns all kinds of problems, the most severe first.
func severityOrder() []string {
	return []string{
		state.ProblemNoLeader, state.ProblemSite, state.ProblemHeld, state.ProblemNode, state.ProblemServer,
		state.ProblemVoters, state.ProblemVolume, state.ProblemPlugin, state.ProblemUnplaced, state.ProblemFailing,
		state.ProblemService, state.ProblemFailover, state.ProblemUpgrade, state.ProblemRollout, state.ProblemResize,
		state.ProblemStop, state.ProblemVariable, state.ProblemRestart, state.ProblemRegistry,
		state.ProblemSource, state.ProblemPromote, state.ProblemScaling,
		state.ProblemQuota, state.ProblemCertificate, state.ProblemBackup, state.ProblemRegion, state.ProblemDriver,
		state.ProblemEncryption, state.ProblemNetwork, state.ProblemMTU, state.ProblemDNS,
	}
}

// sortBySeverity sorts problems by kind, and the newest first within a kind. Unknown kinds come last.
func sortBySeverity(problems []state.Problem) {
	order := severityOrder()
	rank := func(kind string) int {
		if i := slices.Index(order, kind); i >= 0 {
			return i
		}
		return len(order)
	}

	slices.SortStableFunc(problems, func(a, b state.Problem) int {
		return cmp.Or(rank(a.Kind)-rank(b.Kind), cmp.Compare(b.Since, a.Since))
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

	order = chooseCauses(order, func(id string) *state.Problem { return &groups[id][0] })
	spare := maxProblems - len(order)

	listed := []state.Problem{}
	for _, id := range order {
		consequences := min(spare, len(groups[id])-1)
		listed = append(listed, groups[id][:1+consequences]...)
		spare -= consequences
	}
	return listed
}

// chooseCauses keeps maxProblems of the IDs, in order. Each namespace and each kind of cluster-wide problem gets a
// turn, as does each kind within a namespace, so that many similar problems, such as dead nodes, do not hide others.
func chooseCauses(ids []string, problem func(id string) *state.Problem) []string {
	if len(ids) <= maxProblems {
		return ids
	}

	kind := func(id string) string { return problem(id).Subject.Namespace + "/" + problem(id).Kind }
	owner := func(id string) string { return cmp.Or(problem(id).Subject.Namespace, kind(id)) }
	chosen := interleave(interleave(ids, kind), owner)[:maxProblems]
	return slices.DeleteFunc(ids, func(id string) bool { return !slices.Contains(chosen, id) })
}

// interleave returns the first ID of each group, then the second of each, and so on.
func interleave(ids []string, group func(id string) string) []string {
	seen, turn := map[string]int{}, map[string]int{}
	for _, id := range ids {
		turn[id] = seen[group(id)]
		seen[group(id)]++
	}
	return slices.SortedStableFunc(slices.Values(ids), func(a, b string) int { return turn[a] - turn[b] })
}

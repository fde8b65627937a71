package server

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// staleAllocs returns the allocations that still have an older value of a variable, by name.
func staleAllocs(snap *state.Snapshot, v *state.Variable) (out []api.StaleAllocation) {
	outcome := snap.Outcomes()
	covers := func(read string) bool {
		prefix, listed := strings.CutSuffix(read, "*")
		return read == v.Path || listed && strings.HasPrefix(v.Path, prefix)
	}
	for j := range snap.JobsByPrefix(v.Namespace, "") {
		for a := range snap.AllocsByJob(j.Namespace, j.ID) {
			if a.IsToRun() && slices.ContainsFunc(outcome(a).StaleVariables, covers) {
				out = append(out, api.StaleAllocation{ID: a.ID, Name: a.Name, JobID: a.JobID, NodeName: a.NodeName})
			}
		}
	}
	slices.SortFunc(out, func(a, b api.StaleAllocation) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	return out
}

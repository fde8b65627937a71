package apply

import (
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

// CheckStops refuses an apply that prunes without a stack, or in another one. Only a stack says which jobs belong to
// the files.
func CheckStops(snap *state.Snapshot, stack string, stops []state.JobAt) error {
	const maxNamed = 10

	var outside []string
	for _, at := range stops {
		j := snap.Job(at.Namespace, at.ID)
		if j == nil || len(outside) == maxNamed { // applying the command reports a missing job
			continue
		}
		if inOtherStack := j.Stack != "" && j.Stack != stack; stack == "" || inOtherStack {
			outside = append(outside, j.ID)
		}
	}
	if len(outside) == 0 {
		return nil
	}

	return refusal(cause.OutsideStack, "add --stack NAME to prune only the jobs that were applied with it, and stop "+
		"others with `drover job stop`", "--prune would stop %s, and stops only jobs of the applied stack",
		strings.Join(outside, ", "))
}

func refusal(code cause.Code, hint, format string, args ...any) error {
	e := api.NewError(api.CodeConflict, hint, "nothing was applied because "+format, args...)
	e.Cause = code
	return e
}

package status

import (
	"fmt"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// OneOffAlloc returns the only allocation of a one-off job, or nil if it has not been placed.
func OneOffAlloc(snap *state.Snapshot, run *state.Job) *state.Alloc {
	for a := range snap.AllocsByJob(run.Namespace, run.ID) {
		if a.CreateIndex >= run.CreateIndex {
			return a
		}
	}
	return nil
}

// DescribeEarlierCommand says that a before_deploy command waits for the allocation of an earlier one.
func DescribeEarlierCommand(snap *state.Snapshot, a *state.Alloc) string {
	text := "waits for the command of an earlier deployment on node " + a.NodeName
	switch {
	case snap.Node(a.NodeID).Status != state.NodeStatusReady && !a.Singleton:
		return fmt.Sprintf("%s; if that is powered off, run `%s`", text, wording.Command("node lost", "", a.NodeName))
	case a.TerminalDesired():
		return text
	}
	return fmt.Sprintf("%s; to interrupt it, run `%s`", text, wording.Command("job stop", a.Namespace, a.JobID))
}

// StartsAfterBefore reports whether a group has no version that may run until the before_deploy command has succeeded.
func StartsAfterBefore(snap *state.Snapshot, j *state.Job, group string) bool {
	unplaced := j.Blocked != nil && j.Blocked.Groups[group] > 0
	return j.Rollout.AwaitsBefore() && !unplaced && snap.FallbackVersion(j, group) == nil
}

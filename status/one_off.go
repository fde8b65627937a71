package status

import (
	"cmp"
	"fmt"
	"strings"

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

// CommandSucceeded reports whether a task has run to its end. One that is interrupted may also exit with 0.
func CommandSucceeded(a *state.Alloc, task string) bool {
	if a.ClientStatus != state.ClientComplete {
		return false
	}

	for _, e := range a.TaskStates.Map()[task].Events {
		switch e.Type {
		case state.TaskEventKilling, state.TaskEventLeaseLapsed, state.TaskEventNodeShutdown, state.TaskEventTimedOut:
			return false
		case state.TaskEventTerminated:
			return e.ExitCode == 0 && e.Signal == 0 && !e.Unknown
		}
	}
	return false
}

// DescribeCommandFailure says why the allocation of a one-off job has ended without success.
func DescribeCommandFailure(run *state.Job, a *state.Alloc) string {
	if a.ClientStatus == state.ClientComplete {
		return "it was interrupted"
	}

	text := cmp.Or(a.ClientDescription, "its allocation failed")
	for _, e := range a.TaskStates.Map()[run.OneOff.Task].Events {
		if e.Type == state.TaskEventTerminated && e.ExitCode != 0 && e.Signal == 0 && !e.OOM && !e.Unknown {
			text = fmt.Sprintf("exit code %d", e.ExitCode)
		}
	}
	if names := run.OneOff.ReadOnly; len(names) > 0 {
		text += fmt.Sprintf(" (volume %s allows only one writer, so it is read-only unless the job is stopped first)",
			strings.Join(names, ", "))
	}
	return text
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

// DescribeSnapshotWait says that a job's deployment waits for a snapshot, and for which migration that waits.
func DescribeSnapshotWait(snap *state.Snapshot, j *state.Job, u state.UpdateSnapshot) string {
	_, name := state.SplitVolumeKey(u.Volume)
	text := fmt.Sprintf("waits for a snapshot of volume %q", name)

	switch a := snap.RunningMigration(j); {
	case a == nil:
		return text
	case a.Namespace != j.Namespace:
		return text + ", which follows a migration in another namespace"
	case a.TerminalDesired():
		return fmt.Sprintf("%s, which follows the stop of the migration in %s", text, a.Name)
	default:
		return fmt.Sprintf("%s, which follows the migration in %s; to interrupt that, run `%s`", text, a.Name,
			wording.Command("alloc stop", a.Namespace, a.ID))
	}
}

// StartsAfterBefore reports whether a group has no version that may run until the before_deploy command has succeeded.
func StartsAfterBefore(snap *state.Snapshot, j *state.Job, group string) bool {
	unplaced := j.Blocked != nil && j.Blocked.Groups[group] > 0
	return j.Rollout.AwaitsBefore() && !unplaced && snap.FallbackVersion(j, group) == nil
}

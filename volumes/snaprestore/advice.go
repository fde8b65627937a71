package snaprestore

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// Advice returns the ways back from a job's latest update, if that has failed and may have changed data. Each says what
// it loses, and one that loses nothing comes first. format writes a command line for the reader's namespace and region.
func Advice(j *state.Job, format func(verb, namespace, id string) string) []state.Suggested {
	r := j.Rollout
	if r == nil || !(r.Failed() || j.AutoReverted()) {
		return nil
	}

	withData := adviceWithData(j, format)
	plain := state.Suggested{Command: format("job revert", j.Namespace, j.ID)}
	if j.Stack != "" {
		plain.Command = format("stack revert", j.Namespace, j.Stack)
	}

	switch {
	case j.AutoReverted(), r.Fresh && !r.Restarted: // the old version is back already, or there is none
		return withData
	case olderServes(r) && len(withData) > 0:
		plain.Text = "The previous version is still serving. To return to it and keep all data, run"
		return slices.Insert(withData, 0, plain)
	case olderServes(r), len(withData) == 0 && !hasFailedOnData(j):
		return nil
	}

	plain.Text = fmt.Sprintf("Deploying a fix keeps all data. To keep it and run the previous version, which may not "+
		"read what version %d has written, run", j.Version)
	return append(withData, plain)
}

// olderServes reports whether the version from before a failed update runs on the current data.
func olderServes(r *state.Rollout) bool {
	if u := r.Latest; u != nil && u.Served != nil && *u.Served < u.First {
		return true
	}
	return !r.Fresh && (r.AwaitsBefore() || r.AwaitsSnapshots())
}

// hasFailedOnData reports whether a group with data has not become healthy in a job's deployment.
func hasFailedOnData(j *state.Job) bool {
	return slices.ContainsFunc(j.TaskGroups, func(g state.TaskGroup) bool {
		return g.KeepsData() && g.Count > 0 && g.RollsOut() && j.Rollout.Groups[g.Name].Best == 0
	})
}

// adviceWithData returns the commands that undo what a job's latest update may have done to the data.
func adviceWithData(j *state.Job, format func(verb, namespace, id string) string) (advice []state.Suggested) {
	u := j.Rollout.Latest
	if u == nil {
		return nil
	}

	text, command := fmt.Sprintf("Version %d may have changed the data. To ", u.Version), RevertCommand(j, format)
	switch _, err := latestUpdate(j); {
	case err == nil:
		text += "return to the data from before it and set later writes aside, run"
		advice = append(advice, state.Suggested{Text: text, Command: command})
	case u.Ambiguous && !u.Restored && j.Rollout.UpdateRan():
		return []state.Suggested{{Text: text + "list the snapshots that you can return to, run", Command: command}}
	}

	if u.Earlier != nil && !u.Restored {
		advice = append(advice, earlierAttempts(j, format))
	}
	return advice
}

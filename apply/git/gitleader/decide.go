package gitleader

import (
	"path"
	"strings"

	"github.com/drover-io/drover/apply/git/forge"
	"github.com/drover-io/drover/apply/git/gitapply"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/internal/capped"
	"github.com/drover-io/drover/state"
)

// Limits of the texts in a row, in bytes.
const (
	maxOutput   = 16 << 10
	maxError    = 4 << 10
	maxWarning  = 1 << 10
	maxWarnings = 10
)

// isActive reports whether the leader may contact the Git server or the forge of a source, which may be nil. A source
// that a user has paused is not polled, but its last commit still gets its status.
func isActive(snap *state.Snapshot, src *state.StackSource) bool {
	return src != nil && !snap.Passive() && src.Paused != state.SourcePausedByRestore
}

// newRun returns the run that would apply a commit now, without its ID, tree and result.
func newRun(snap *state.Snapshot, src *state.StackSource, commit string) state.SourceRun {
	run := state.SourceRun{Commit: commit, InputIndex: src.InputIndex}
	if v := snap.Variable(src.Namespace, stacksource.EnvPath(src.Name)); v != nil {
		run.EnvIndex = v.ModifyIndex
	}
	return run
}

// sameInputs reports whether two runs have the same variable and settings. last may be nil.
func sameInputs(last, next *state.SourceRun) bool {
	return last != nil && last.EnvIndex == next.EnvIndex && last.InputIndex == next.InputIndex
}

// sameCommit reports whether next would repeat last, so that the commit need not be fetched.
func sameCommit(last, next *state.SourceRun) bool {
	return sameInputs(last, next) && last.Commit == next.Commit
}

// sameFiles reports whether next has the directory and the inputs of last, perhaps in another commit.
func sameFiles(last, next *state.SourceRun) bool {
	return sameInputs(last, next) && last.Tree == next.Tree
}

// directoryName returns the name that the followed directory has in a clone.
func directoryName(s *state.SourceSettings) string {
	clone := strings.TrimSuffix(path.Base(strings.ReplaceAll(s.URL, ":", "/")), ".git")
	return path.Base(path.Join(clone, s.Path))
}

// finish adds the result of apply to a run. stored means that its jobs were committed.
func finish(run state.SourceRun, res gitapply.Result, stored bool) *state.SourceRun {
	run.Applied = stored || res.Outcome == gitapply.Applied || res.Outcome == gitapply.Unchanged
	run.Error = capped.Text(res.Error, maxError)
	run.Output = strings.ToValidUTF8(res.Output[max(0, len(res.Output)-maxOutput):], "")
	for _, w := range res.Warnings[:min(len(res.Warnings), maxWarnings)] {
		run.Warnings = append(run.Warnings, capped.Text(w, maxWarning))
	}
	return &run
}

// isSettled reports whether the forge needs no further status. Only success is final, because a failed deployment may
// still become healthy.
func isSettled(src *state.StackSource) bool {
	if !src.Settings.CommitStatus || src.LastRun == nil || src.Paused == state.SourcePausedByPlan {
		return true
	}
	return src.Report != nil && src.Report.RunID == src.LastRun.ID && src.Report.State == string(forge.Success)
}

// nextStatus returns the status that the forge lacks, and the run that it is about. The status has no Commit if
// there is none.
func nextStatus(src *state.StackSource, status stacksource.Status) (_ forge.Status, runID string) {
	sent, run := src.Report, src.LastRun
	if sent != nil && sent.State == string(forge.Pending) && sent.Error == "" && sent.Commit != run.Commit {
		return forge.Status{Commit: sent.Commit, State: forge.Failure,
			Description: "Overtaken by commit " + stacksource.Short(run.Commit) + " during its deployment"}, sent.RunID
	}

	next := forge.Status{Commit: run.Commit, State: forge.Failure, Description: status.Reason}
	switch status.Result {
	case stacksource.Deploying:
		next.State, next.Description = forge.Pending, "Deploying"
	case stacksource.Deployed:
		next.State, next.Description = forge.Success, "Deployed"
		if len(run.Warnings) > 0 {
			next.Description = "Deployed, but " + run.Warnings[0]
		}
	}

	// A job that is restarted after a failure must not make the status alternate.
	isSent := sent != nil && sent.RunID == run.ID && sent.State != ""
	if isSent && (sent.State == string(next.State) || next.State == forge.Pending) {
		return forge.Status{}, ""
	}
	return next, run.ID
}

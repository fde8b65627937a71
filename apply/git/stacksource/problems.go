package stacksource

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

const (
	// maxSourceWarnings limits the warnings about sources.
	maxSourceWarnings = 20
	// maxSourceError limits an error in a problem, in characters. `drover stack status` shows all of it.
	maxSourceError = 600
	// maxDrift limits the differences from a commit that one warning lists.
	maxDrift = 3
)

// Problems reports the visible stacks that follow Git and do not run its newest commit. now and the times in the
// result are cluster times.
func Problems(
	snap *state.Snapshot, now int64, visible func(namespace string) bool,
) (problems, warnings []state.Problem) {
	for src := range snap.StackSources("*") {
		if visible(src.Namespace) {
			problems = append(problems, sourceProblems(src, now)...)
			warnings = append(warnings, sourceWarnings(snap, src)...)
		}
	}
	return problems, warnings[:min(len(warnings), maxSourceWarnings)]
}

func sourceProblem(src *state.StackSource, what, why, advice, verb string) state.Problem {
	return state.Problem{
		Kind:    state.ProblemSource,
		Subject: state.Subject{Type: "stack", ID: src.Name, Name: src.Name, Namespace: src.Namespace},
		What:    what, Why: why,
		Suggestions: []state.Suggested{
			{Text: advice, Command: wording.Command("stack "+verb, src.Namespace, src.Name)},
		},
	}
}

// oneSentence puts the start of an error on one line.
func oneSentence(text string) string {
	text = strings.NewReplacer(":\n", ": ", ".\n", ". ", "\n", "; ").Replace(strings.TrimSpace(text))
	return wording.Sentence(fmt.Sprintf("%.*s", maxSourceError, strings.Join(strings.Fields(text), " ")))
}

func sourceProblems(src *state.StackSource, now int64) (problems []state.Problem) {
	if RunFailed(src) {
		run := src.LastRun
		what := "commit " + Short(run.Commit) + " was not applied"
		if run.Applied {
			what = "commit " + Short(run.Commit) + " was applied with an error"
		}
		p := sourceProblem(src, what, oneSentence(run.Error), "See the output of apply", "status")
		p.Since = run.Time
		p.Suggestions = append(p.Suggestions, state.Suggested{
			Text:    "If the cause was outside the repository and is fixed, try again now",
			Command: wording.Command("stack sync", src.Namespace, src.Name),
		})
		problems = append(problems, p)
	}

	if KeepsFailing(src, now) {
		f := src.Failure
		p := sourceProblem(src, "cannot sync with its Git repository", oneSentence(f.Error),
			"Once the cause is fixed, apply the newest commit", "sync")
		p.Since = f.Since
		problems = append(problems, p)
	}
	return problems
}

func sourceWarnings(snap *state.Snapshot, src *state.StackSource) (out []state.Problem) {
	if src.Paused != "" {
		out = append(out, pauseWarning(src))
	}

	if drift := Drift(snap, src); len(drift) > 0 {
		out = append(out, driftWarning(snap, src, drift))
	}

	if run := src.LastRun; run != nil && run.Applied && len(run.Warnings) > 0 {
		out = append(out, sourceProblem(src, "commit "+Short(run.Commit)+" was applied with warnings",
			oneSentence(strings.Join(run.Warnings, "; ")), "See all warnings", "status"))
	}

	if r := src.Report; r != nil && r.Error != "" && src.Settings.CommitStatus {
		out = append(out, sourceProblem(src, "the status of commit "+Short(r.Commit)+" was not posted",
			oneSentence(r.Error), "See the settings", "status"))
	}
	return out
}

func pauseWarning(src *state.StackSource) state.Problem {
	why, advice, verb := "New commits are not applied.", "Follow the repository again", "resume"
	switch src.Paused {
	case state.SourcePausedByRestore:
		why = "The cluster was restored, so new commits are not applied."
	case state.SourcePausedByRevert:
		why = "It was reverted, so new commits are not applied."
		advice = "Once the repository is fixed, follow it again"
	case state.SourcePausedByPlan:
		why, advice, verb = "Its first commit would change what already runs.", "See the plan, and confirm it", "status"
	}
	return sourceProblem(src, "is paused", why, advice, verb)
}

// driftWarning reports how a stack differs from its commit. After a rollback, it does not recommend applying that
// commit, which would repeat the failure or the migration.
func driftWarning(snap *state.Snapshot, src *state.StackSource, drift []string) state.Problem {
	if more := len(drift) - maxDrift; more > 0 {
		drift = append(drift[:maxDrift], fmt.Sprintf("and %d more", more))
	}
	what := "differs from commit " + Short(src.Applied.Commit)
	why := wording.Sentence(strings.Join(drift, ", ")) + " The next change of the directory applies its files again."

	running := SubmittedCommit(snap, src)
	if running == "" || running == src.Applied.Commit {
		return sourceProblem(src, what, why, "Apply the newest commit now", "sync")
	}

	why += " The stack has returned to commit " + Short(running) + ", so fix the repository first."
	if src.Paused != "" {
		return sourceProblem(src, what, why, "See the versions", "status")
	}
	return sourceProblem(src, what, why, "Until then, keep commits from being applied", "pause")
}

package health

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

// maxImageWarnings limits the jobs that are reported for unverified images.
const maxImageWarnings = 20

// checkImages reports the jobs that run from invalid or unverified images.
func (o *overview) checkImages() {
	for _, p := range o.imageProblems(state.ConditionImageInvalid) {
		p.Suggestions = []state.Suggested{
			{Text: "Purge the job", Command: wording.Command("job stop --purge", p.Subject.Namespace, p.Subject.ID)},
		}
		if j := o.snap.Job(p.Subject.Namespace, p.Subject.ID); j != nil && j.ParentID != "" {
			p.Suggestions = slices.Insert(p.Suggestions, 0, state.Suggested{
				Text:    "Purge the job that launches it",
				Command: wording.Command("job stop --purge", j.Namespace, j.ParentID),
			})
		}
		o.add(p)
	}

	unverified := o.imageProblems(state.ConditionImageUnverified)
	if more := len(unverified) - maxImageWarnings; more > 0 {
		unverified = unverified[:maxImageWarnings]
		unverified[maxImageWarnings-1].What += fmt.Sprintf(" (and %d more jobs)", more)
	}
	for _, p := range unverified {
		o.warn(p)
	}
}

// imageProblems returns a problem for each job with a running allocation that a node's condition names.
func (o *overview) imageProblems(code state.ConditionCode) (problems []state.Problem) {
	kind, reported := condition.KindOf(code), map[state.Subject]bool{}
	for n := range o.snap.Nodes() {
		i := slices.IndexFunc(n.Conditions, func(c state.Condition) bool { return c.Code == code })
		if i < 0 || n.Status != state.NodeStatusReady {
			continue
		}

		for a := range o.snap.AllocsByNode(n.ID) {
			job := state.Subject{Type: "job", ID: a.JobID, Name: a.JobID, Namespace: a.Namespace}
			named := !a.TerminalClient() && condition.NamesAlloc(n.Conditions[i], a.ID)
			if !named || reported[job] || !o.visible(a.Namespace) {
				continue
			}

			reported[job] = true
			problems = append(problems, state.Problem{
				Kind: state.ProblemDriver, Condition: code, Subject: job, What: "job " + kind.Summary,
				Why: fmt.Sprintf("%s: allocation %.8s on node %s. %s", code, a.ID, n.Name, kind.Advice),
			})
		}
	}
	return problems
}

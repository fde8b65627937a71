package storage

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/internal/sentence"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// inspectRestores reports the machines and the volumes that a cluster is waiting to get back.
func (p *Planner) inspectRestores(visible func(namespace string) bool, out *Findings) {
	var names []string
	for _, n := range p.snap.AwaitedNodes() {
		names = append(names, n.Name)
	}
	if len(names) > 0 {
		out.Problems = append(out.Problems, state.Problem{
			Kind: state.ProblemVolume, Subject: state.Subject{Type: "cluster", Name: "Restore"},
			What: "the restored cluster is waiting for its former machines",
			Why: fmt.Sprintf("They may have newer data than the backup, so their volumes are not restored yet: %.300s.",
				strings.Join(names, ", ")),
			Suggestions: []state.Suggested{{Text: "If none of them will return, remove them and restore their volumes",
				Command: suggest.Command("backup restore --lost-nodes", "")}},
		})
	}

	for _, r := range p.snap.VolumeRestores() {
		o := p.snap.VolumeOwner(r.Key)
		if v := (&state.Volume{Name: o.Name, Namespace: o.Namespaces()[0]}); visible(v.Namespace) {
			inspector{Planner: p, out: out, v: v}.inspectRestore(r)
		}
	}
}

func (i inspector) inspectRestore(r *state.VolumeRestore) {
	problem := i.finding("volume is being restored", fmt.Sprintf("Its jobs wait for the data of backup %s.", r.Backup))
	problem.Suggestions = []state.Suggested{{Text: "View the progress", Command: suggest.Command("backup status", "")}}

	switch v := i.snap.Volume(r.Key); {
	case r.Ended != 0:
		reported := v != nil && v.Pool != nil
		if !r.Complete && !reported && i.snap.VolumeOwner(r.Key).DataLost {
			problem.What, problem.Why = "volume was not restored", sentence.From(r.Problem)+" No job may use it."
			problem.Suggestions = append(i.suggestRestore(), i.suggest("Start without the data", "allow-empty"))
			i.out.Problems = append(i.out.Problems, problem)
		}
		return
	case i.snap.StandbyDirectory(r) != nil && !i.snap.RestoreNeedsNode(r) && r.Problem != "":
		problem.What, problem.Why = "volume's directory has not been found yet", sentence.From(r.Problem)
	case r.Standby && !i.snap.RestoreNeedsNode(r):
		return
	case r.Problem != "":
		problem.What, problem.Why = "volume cannot be restored", sentence.From(r.Problem)+" The restore is retried."
		problem.Suggestions = append(problem.Suggestions, state.Suggested{
			Text:    "Cancel it, for example to restore an earlier backup",
			Command: suggest.Command("backup restore --cancel --volume "+suggest.Quote(i.v.Name), i.v.Namespace),
		})
	}
	i.out.Problems = append(i.out.Problems, problem)
}

package health

import (
	"fmt"

	"github.com/drover-io/drover/internal/health/condition"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// nameDiskUsers adds the allocations that fill a disk to its problem, as far as the reader may see them.
func (o *overview) nameDiskUsers(p *state.Problem, c state.Condition) {
	for _, u := range condition.DiskUsers(c) {
		a := o.snap.Alloc(u.AllocID)
		if a == nil || !o.visible(a.Namespace) {
			continue
		}

		id := a.ID[:8]
		p.Why += fmt.Sprintf(" Allocation %s of job %s/%s uses %s.", id, a.Namespace, a.JobID, u.Amount)
		if len(p.Suggestions) > 0 {
			continue
		}

		p.Suggestions = []state.Suggested{
			{Text: "List the files of allocation " + id, Command: suggest.Command("alloc fs ls", a.Namespace, id)},
		}
		j := o.snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
		switch {
		case a.TerminalClient():
			p.Suggestions = append(p.Suggestions, state.Suggested{
				Text: "Delete all stopped jobs and replaced allocations, with their files", Command: "drover system gc",
			})
		case j != nil && !j.Group(a.TaskGroup).EphemeralDisk.Sticky: // a replacement would inherit a sticky disk
			p.Suggestions = append(p.Suggestions, state.Suggested{
				Text: "Replace it, which discards its files", Command: suggest.Command("alloc stop", a.Namespace, id),
			})
		}
	}
}

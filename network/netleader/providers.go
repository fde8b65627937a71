package netleader

import (
	"slices"

	"github.com/drover-io/drover/state"
)

// providerIndex tracks the services that each job provides.
type providerIndex struct {
	rows  []*state.ServiceName // as of the last update, in order
	byJob map[state.JobKey][]state.ServiceKey
}

// update returns the services whose rows were changed or deleted. Rows are immutable, so it compares their addresses.
// It cannot rely on the dirty jobs, because pruning a version releases services without changing the job.
func (p *providerIndex) update(snap *state.Snapshot) (changed []state.ServiceKey) {
	if p.byJob == nil {
		p.byJob = map[state.JobKey][]state.ServiceKey{}
	}
	before := p.rows
	after := slices.AppendSeq(make([]*state.ServiceName, 0, len(before)), snap.ServiceNames("*", ""))
	p.rows = after

	for len(before) > 0 || len(after) > 0 {
		both := len(before) > 0 && len(after) > 0
		switch {
		case both && before[0] == after[0]:
			before, after = before[1:], after[1:]
		case len(after) == 0, both && keyOf(before[0]).Compare(keyOf(after[0])) <= 0:
			p.remove(before[0])
			changed, before = append(changed, keyOf(before[0])), before[1:]
		default:
			p.add(after[0])
			after = after[1:]
		}
	}
	return changed
}

func (p *providerIndex) add(row *state.ServiceName) {
	for _, id := range row.Jobs {
		job := state.JobKey{Namespace: row.Namespace, ID: id}
		p.byJob[job] = append(p.byJob[job], keyOf(row))
	}
}

func (p *providerIndex) remove(row *state.ServiceName) {
	for _, id := range row.Jobs {
		job := state.JobKey{Namespace: row.Namespace, ID: id}
		p.byJob[job] = slices.DeleteFunc(p.byJob[job], func(k state.ServiceKey) bool { return k.Name == row.Name })
		if len(p.byJob[job]) == 0 {
			delete(p.byJob, job)
		}
	}
}

func keyOf(row *state.ServiceName) state.ServiceKey {
	return state.ServiceKey{Namespace: row.Namespace, Name: row.Name}
}

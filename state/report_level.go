package state

import (
	"maps"
	"slices"
)

func (r NodeReport) needsLevel4() bool {
	return slices.ContainsFunc(r.Runs, ReportRun.needsLevel4) ||
		slices.ContainsFunc(r.Allocs, func(a AllocReport) bool { return tasksNeedLevel4(a.Tasks) })
}

func (r ReportRun) needsLevel4() bool { return tasksNeedLevel4(r.Tasks) }

func tasksNeedLevel4(tasks map[string]TaskState) bool {
	for _, ts := range tasks {
		if len(ts.Variables) > 0 || ts.AppliedIndex > 0 || ts.RestartPending != "" || ts.Restarting {
			return true
		}
		if slices.ContainsFunc(ts.Checks, func(c CheckState) bool { return c.ID != "" || c.Restarting }) {
			return true
		}
	}
	return false
}

// withoutLevel4 returns a copy of the report without the fields that level 4 added. None of them is a time, so the
// columns of runs stay valid.
func (r NodeReport) withoutLevel4() NodeReport {
	r.Runs = slices.Clone(r.Runs)
	r.Allocs = slices.Clone(r.Allocs)
	for i := range r.Runs {
		r.Runs[i].Tasks = tasksWithoutLevel4(r.Runs[i].Tasks)
	}
	for i := range r.Allocs {
		r.Allocs[i].Tasks = tasksWithoutLevel4(r.Allocs[i].Tasks)
	}
	return r
}

func tasksWithoutLevel4(tasks map[string]TaskState) map[string]TaskState {
	out := maps.Clone(tasks)
	for name, ts := range out {
		ts.Variables = nil
		ts.AppliedIndex = 0
		ts.RestartPending = ""
		ts.Restarting = false
		ts.Checks = slices.Clone(ts.Checks)
		for i := range ts.Checks {
			ts.Checks[i].ID, ts.Checks[i].Restarting = "", false
		}
		out[name] = ts
	}
	return out
}

package state

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/feature"
)

// AtLevel returns the report without the fields that a cluster at the given level cannot store.
func (r NodeReport) AtLevel(level int) NodeReport {
	if level < feature.ImageVolumes && r.needsLevel7() {
		r = r.withTasks(tasksWithoutLevel7)
	}
	if level < 6 && r.needsLevel6() {
		r = r.withTasks(tasksWithoutLevel6)
	}
	if level < 5 && r.needsLevel5() {
		r = r.withTasks(tasksWithoutLevel5)
	}
	if level < 4 && r.needsLevel4() {
		r = r.withTasks(tasksWithoutLevel4)
	}
	if level < 3 && r.needsLevel3() {
		if slices.ContainsFunc(r.Runs, func(run ReportRun) bool { return haveChecks(run.Tasks) }) {
			r = r.Unpacked() // the Times column includes the times of checks
		}
		r.Runs = slices.Clone(r.Runs)
		r.Allocs = slices.Clone(r.Allocs)
		for i := range r.Runs {
			r.Runs[i].Health = HealthUnsaid
		}
		for i := range r.Allocs {
			r.Allocs[i].Health = HealthUnsaid
			r.Allocs[i].Tasks = withoutChecks(r.Allocs[i].Tasks)
		}
	}
	if level >= 2 || !r.needsLevel2() {
		return r
	}
	r = r.Unpacked()
	r.Allocs = slices.Clone(r.Allocs)
	for i := range r.Allocs {
		r.Allocs[i].Tasks = WithoutCrashTails(r.Allocs[i].Tasks)
	}
	return r
}

func (r NodeReport) needsLevel3() bool {
	return slices.ContainsFunc(r.Runs, ReportRun.needsLevel3) ||
		slices.ContainsFunc(r.Allocs, func(a AllocReport) bool {
			return a.Health != HealthUnsaid || haveChecks(a.Tasks)
		})
}

func (r ReportRun) needsLevel3() bool { return r.Health != HealthUnsaid || haveChecks(r.Tasks) }

func (r NodeReport) needsLevel2() bool {
	return len(r.Runs) > 0 || slices.ContainsFunc(r.Allocs, func(a AllocReport) bool {
		for _, ts := range a.Tasks {
			if ts.Crash != nil {
				return true
			}
		}
		return false
	})
}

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
		if ts.SizeIndex > 0 || ts.ResizeError != "" || ts.OOMMemoryMB != 0 {
			return true
		}
		if slices.ContainsFunc(ts.Checks, func(c CheckState) bool { return c.ID != "" || c.Restarting }) {
			return true
		}
	}
	return false
}

// withTasks returns a copy of the report with converted task states. convert must keep all times, so that the columns
// of runs stay valid.
func (r NodeReport) withTasks(convert func(map[string]TaskState) map[string]TaskState) NodeReport {
	r.Runs = slices.Clone(r.Runs)
	r.Allocs = slices.Clone(r.Allocs)
	for i := range r.Runs {
		r.Runs[i].Tasks = convert(r.Runs[i].Tasks)
	}
	for i := range r.Allocs {
		r.Allocs[i].Tasks = convert(r.Allocs[i].Tasks)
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
		ts.SizeIndex, ts.ResizeError, ts.OOMMemoryMB = 0, "", 0
		ts.Checks = slices.Clone(ts.Checks)
		for i := range ts.Checks {
			ts.Checks[i].ID, ts.Checks[i].Restarting = "", false
		}
		out[name] = ts
	}
	return out
}

func (r NodeReport) needsLevel5() bool {
	return slices.ContainsFunc(r.Runs, ReportRun.needsLevel5) ||
		slices.ContainsFunc(r.Allocs, func(a AllocReport) bool { return tasksNeedLevel5(a.Tasks) })
}

func (r ReportRun) needsLevel5() bool { return tasksNeedLevel5(r.Tasks) }

func tasksNeedLevel5(tasks map[string]TaskState) bool {
	for _, ts := range tasks {
		if ts.RestartCause != "" || slices.ContainsFunc(ts.Events, func(e TaskEvent) bool { return e.Cause != "" }) {
			return true
		}
		if slices.ContainsFunc(ts.Checks, func(c CheckState) bool { return c.Cause != "" }) {
			return true
		}
	}
	return false
}

func tasksWithoutLevel5(tasks map[string]TaskState) map[string]TaskState {
	out := maps.Clone(tasks)
	for name, ts := range out {
		ts.RestartCause = ""
		ts.Events = slices.Clone(ts.Events)
		for i := range ts.Events {
			ts.Events[i].Cause = ""
		}
		ts.Checks = slices.Clone(ts.Checks)
		for i := range ts.Checks {
			ts.Checks[i].Cause = ""
		}
		out[name] = ts
	}
	return out
}

func (r NodeReport) needsLevel6() bool {
	return slices.ContainsFunc(r.Runs, ReportRun.needsLevel6) ||
		slices.ContainsFunc(r.Allocs, func(a AllocReport) bool { return tasksNeedLevel6(a.Tasks) })
}

func (r ReportRun) needsLevel6() bool { return tasksNeedLevel6(r.Tasks) }

func tasksNeedLevel6(tasks map[string]TaskState) bool {
	for _, ts := range tasks {
		if ts.RestartError != "" || ts.ExposedPort != 0 {
			return true
		}
	}
	return false
}

func tasksWithoutLevel6(tasks map[string]TaskState) map[string]TaskState {
	out := maps.Clone(tasks)
	for name, ts := range out {
		ts.ExposedPort = 0
		ts.RestartError = ""
		out[name] = ts
	}
	return out
}

func (r NodeReport) needsLevel7() bool {
	return slices.ContainsFunc(r.Runs, ReportRun.needsLevel7) ||
		slices.ContainsFunc(r.Allocs, func(a AllocReport) bool { return tasksNeedLevel7(a.Tasks) })
}

func (r ReportRun) needsLevel7() bool { return tasksNeedLevel7(r.Tasks) }

func tasksNeedLevel7(tasks map[string]TaskState) bool {
	for _, ts := range tasks {
		if ts.ImageVolumes != "" {
			return true
		}
	}
	return false
}

func tasksWithoutLevel7(tasks map[string]TaskState) map[string]TaskState {
	out := maps.Clone(tasks)
	for name, ts := range out {
		ts.ImageVolumes = ""
		out[name] = ts
	}
	return out
}

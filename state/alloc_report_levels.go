package state

import "slices"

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

func (r NodeReport) needsLevel8() bool {
	return slices.ContainsFunc(r.Runs, ReportRun.needsLevel8) ||
		slices.ContainsFunc(r.Allocs, func(a AllocReport) bool { return tasksNeedLevel8(a.Tasks) })
}

func (r ReportRun) needsLevel8() bool { return tasksNeedLevel8(r.Tasks) }

func tasksNeedLevel8(tasks map[string]TaskState) bool {
	for _, ts := range tasks {
		if ts.Unacknowledged {
			return true
		}
	}
	return false
}

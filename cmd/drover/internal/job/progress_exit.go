package job

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// hasExited reports whether the tasks of an allocation have exited, and are not meant to run again.
func hasExited(job *state.Job, x api.AllocListItem) bool {
	g := job.Group(x.TaskGroup)
	if g == nil || !g.MayComplete() {
		return false
	}

	all := true
	for _, task := range g.Tasks {
		t := x.TaskStates[task.Name]
		if t.Exited() && task.Leader {
			return true
		}
		all = all && (t.Exited() || task.OneShot())
	}
	return all
}

// hasFailedTask reports whether a task has failed permanently while others of its allocation keep running.
func hasFailedTask(job *state.Job, x api.AllocListItem) bool {
	g := job.Group(x.TaskGroup)
	return g != nil && !hasExited(job, x) && slices.ContainsFunc(g.Tasks, func(task state.Task) bool {
		t := x.TaskStates[task.Name]
		return task.MayExit() && t.Failed && t.Exited()
	})
}

func followsOthers(g state.TaskGroup) bool {
	return slices.ContainsFunc(g.DependsOn, func(d state.Dependency) bool { return d.Ordered })
}

// awaitsFirstDeployment reports whether the deployment decides the outcome even for a new job. Only the leader knows
// how long groups may take one after another, and a running task may yet exit with a failure.
func (m *versionMonitor) awaitsFirstDeployment() bool {
	return m.untilHealthy || slices.ContainsFunc(m.job.TaskGroups, func(g state.TaskGroup) bool {
		return g.MayComplete() || followsOthers(g)
	})
}

// outlastsDefaultTimeout reports whether the job's own deadlines apply, or work is running that has none.
func (m *versionMonitor) outlastsDefaultTimeout() bool {
	if r := m.job.Rollout; r != nil && !r.Ended() && slices.ContainsFunc(m.job.TaskGroups, followsOthers) {
		return true
	}
	return slices.ContainsFunc(m.allocs, func(x api.AllocListItem) bool {
		return x.ClientStatus == state.ClientRunning && x.Healthy && m.job.AwaitsCompletion(x.TaskGroup)
	})
}

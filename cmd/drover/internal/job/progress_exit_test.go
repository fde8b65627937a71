package job

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestOutcomeOfAwaitedGroup(t *testing.T) {
	for name, c := range map[string]struct {
		status, lastEvent string
		dependentRuns     bool
		want              outcome
	}{
		"running":           {state.ClientRunning, "", true, outcomeInProgress},
		"complete":          {state.ClientComplete, state.TaskEventTerminated, true, outcomeReady},
		"dependent is next": {state.ClientComplete, state.TaskEventTerminated, false, outcomeInProgress},
		"interrupted":       {state.ClientComplete, state.TaskEventKilled, true, outcomeFailed},
		"failed":            {state.ClientFailed, state.TaskEventTerminated, false, outcomeFailed},
	} {
		f := service(1).with(0, 2, state.DesiredRun, c.status)
		f.job.TaskGroups[0].Tasks = []state.Task{{Name: "t", RestartPolicy: state.RestartPolicy{OnFailure: true}}}
		f.job.TaskGroups = append(f.job.TaskGroups, state.TaskGroup{Name: "web", Count: 1,
			DependsOn: []state.Dependency{{Group: "g", Condition: state.DependsCompleted, Ordered: true}}})
		if c.lastEvent != "" {
			f.allocs[0].TaskStates = map[string]state.TaskState{
				"t": {State: state.TaskDead, Events: []state.TaskEvent{{Type: c.lastEvent}}},
			}
		}
		if c.dependentRuns {
			f.withInGroup("web", 0, 2, state.DesiredRun, state.ClientRunning)
		}

		o := observation{job: f.job, allocs: f.allocs, stable: func(api.AllocListItem) bool { return true }}
		if got := outcomeOf(o.count()); got != c.want {
			t.Errorf("%s: got outcome %d, want %d", name, got, c.want)
		}
	}
}

func TestRetriedGroupMustBecomeHealthy(t *testing.T) {
	f := service(1).with(0, 2, state.DesiredRun, state.ClientRunning)
	f.job.TaskGroups[0].Tasks = []state.Task{{Name: "t", RestartPolicy: state.RestartPolicy{OnFailure: true}}}
	m := &versionMonitor{jobWatcher: &jobWatcher{job: f.job}}

	for _, healthy := range []bool{false, true} {
		f.allocs[0].Healthy = healthy
		if got := m.awaitsFirstHealth(f.allocs[0]); got == healthy {
			t.Errorf("healthy: %t, but the command waits: %t", healthy, got)
		}
	}
}

package job

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestDefaultTimeoutAppliesToPodsWithoutADeadline(t *testing.T) {
	for _, deadline := range []time.Duration{0, time.Hour} {
		g := state.TaskGroup{Pod: &state.Pod{}, Update: state.UpdateStrategy{ProgressDeadline: deadline}}
		j := &state.Job{TaskGroups: []state.TaskGroup{g}, Rollout: &state.Rollout{Status: state.RolloutRunning}}
		m := &versionMonitor{jobWatcher: &jobWatcher{job: j}, defaultTimeout: true}
		m.deadline = time.Now()

		m.extendTimeout(state.VerdictCounts{})
		if got, want := m.deadline.IsZero(), deadline > 0; got != want {
			t.Errorf("progress deadline %s: waits without a timeout is %t, want %t", deadline, got, want)
		}
	}
}

func TestDefaultTimeoutAllowsForGracePeriods(t *testing.T) {
	for stopping, want := range []bool{false, true} {
		m := &versionMonitor{jobWatcher: &jobWatcher{job: webJob(), started: time.Now()}, defaultTimeout: true}
		m.job.TaskGroups[0].Tasks = []state.Task{{KillTimeout: time.Hour}}
		m.deadline = m.started

		m.extendTimeout(state.VerdictCounts{Stopping: stopping})
		if got := time.Until(m.deadline) > time.Hour; got != want {
			t.Errorf("with %d allocations stopping, it waits for over an hour: %t", stopping, got)
		}
	}
}

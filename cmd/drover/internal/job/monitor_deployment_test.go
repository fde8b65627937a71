package job

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// TestAwaitAutoRevert checks that monitoring continues for a limited time after a version fails, because other changes
// to the job can arrive before the automatic revert.
func TestAwaitAutoRevert(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		m := &versionMonitor{jobWatcher: &jobWatcher{job: &state.Job{
			Rollout:    &state.Rollout{Status: state.RolloutFailed},
			TaskGroups: []state.TaskGroup{{Update: state.UpdateStrategy{AutoRevert: true}}},
		}}}
		for poll := range 3 {
			if !m.awaitingAutoRevert() {
				t.Errorf("stopped waiting at poll %d", poll)
			}
		}
		time.Sleep(autoRevertWait)
		if m.awaitingAutoRevert() {
			t.Errorf("still waiting after %s", autoRevertWait)
		}
	})
}

func TestDescribeHealthyAfterRefusedResize(t *testing.T) {
	m := &versionMonitor{jobWatcher: &jobWatcher{job: &state.Job{Version: 1}, allocs: []api.AllocListItem{
		{JobVersion: 0, Ready: true, Healthy: true},
		{JobVersion: 1, Ready: true, Resizing: true},
		{JobVersion: 1, NotReady: "it is restarting", Resizing: true},
	}}}
	want := "2 healthy allocations (1 of version 0, 1 with the previous limits)"
	if got := m.describeHealthy(t.Context()); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestScalingEndsDespiteFailedCommand(t *testing.T) {
	m := &versionMonitor{scale: &api.ScaleRequest{Count: new(1)}, jobWatcher: &jobWatcher{job: &state.Job{
		TaskGroups: []state.TaskGroup{{Name: "web", Count: 1}},
		Rollout:    &state.Rollout{Status: state.RolloutFailed, Before: &state.BeforeRun{}},
	}}}
	for _, ready := range []bool{false, true} {
		m.allocs = []api.AllocListItem{
			{TaskGroup: "web", DesiredStatus: state.DesiredRun, ClientStatus: state.ClientRunning, Ready: ready},
		}
		if scales, done := m.scalesOldVersion(); !scales || done != ready {
			t.Errorf("ready %t: got %t, %t", ready, scales, done)
		}
	}
}

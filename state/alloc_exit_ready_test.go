package state_test

import (
	"testing"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestFinishedTaskLeavesItsGroupReady(t *testing.T) {
	for name, tc := range map[string]struct {
		port                   string
		mayExit, failed, ready bool
	}{
		"one-shot":      {mayExit: true, ready: true},
		"failed":        {mayExit: true, failed: true},
		"server":        {mayExit: true, port: "http"},
		"ordinary task": {},
	} {
		c := statetest.New(t)
		g := &c.Job.TaskGroups[0]
		g.Tasks = append(g.Tasks, state.Task{Name: "seed", RestartPolicy: state.RestartPolicy{OnFailure: tc.mayExit}})
		g.Services = []state.Service{{Name: "seed", TaskName: "seed", PortLabel: tc.port}}
		c.Alloc.TaskStates = state.MakeTaskStates(map[string]state.TaskState{
			"main": {State: state.TaskRunning}, "seed": {State: state.TaskDead, Failed: tc.failed},
		})

		if reason := c.Snapshot().NotReady(c.Alloc); (reason == "") != tc.ready {
			t.Errorf("%s: got %q, want ready = %t", name, reason, tc.ready)
		}
	}
}

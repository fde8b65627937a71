package apiserver

import (
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestListedAllocationIsOnProbationAfterACrash(t *testing.T) {
	cluster := statetest.New(t, statetest.Running)
	cluster.Job.Rollout = &state.Rollout{Status: state.RolloutPaused}
	cluster.Job.TaskGroups[0].Update.HealthyDeadline = time.Hour
	a := cluster.Alloc
	a.Health, a.ClientModifyTime = state.HealthHealthy, cluster.Now
	a.TaskStates = state.MakeTaskStates(map[string]state.TaskState{"main": {
		State: state.TaskRunning, Restarts: 1, Events: []state.TaskEvent{
			{Type: state.TaskEventStarted, Time: 1},
			{Type: state.TaskEventTerminated, Time: 1 + int64(10*time.Second)},
			{Type: state.TaskEventRestarting, Cause: cause.Other},
		},
	}})

	for healthyFor, want := range map[time.Duration]bool{19 * time.Second: true, 20 * time.Second: false} {
		c := &call{s: &Server{}}
		c.s.b.Now = func() int64 { return cluster.Now + int64(healthyFor) }
		if got := c.allocItem(cluster.Snapshot())(a).OnProbation; got != want {
			t.Errorf("after %s, OnProbation is %t, want %t", healthyFor, got, want)
		}
	}
}

package job

import (
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/cause"
	"github.com/drover-io/drover/state"
)

func TestWaitForHealthyFollowsTheDeployment(t *testing.T) {
	job := &state.Job{Type: state.JobTypeService, Rollout: &state.Rollout{Status: state.RolloutRunning}}
	w := waiter{versionMonitor: versionMonitor{jobWatcher: &jobWatcher{app: &cli.App{}, job: job}}, goal: "healthy"}
	if w.reached(groupProgress{}, outcomeReady, nil) {
		t.Error("the job is healthy while its deployment runs")
	}

	job.Rollout.Status, job.Cause = state.RolloutSuccessful, cause.AutoReverted
	if !w.reached(groupProgress{}, outcomeReady, nil) || w.unattainable() != "" {
		t.Error("the job is not healthy after an earlier rollback")
	}

	w.sawSubmitted = true
	if w.unattainable() == "" {
		t.Error("the rollback of the awaited version counts as success")
	}
}

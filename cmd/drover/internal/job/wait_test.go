package job

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/cause"
	"github.com/drover-io/drover/state"
)

func TestWaitForHealthyFollowsTheDeployment(t *testing.T) {
	job := &state.Job{Type: state.JobTypeService, Rollout: &state.Rollout{Status: state.RolloutRunning}}
	app := &cli.App{Getenv: func(string) string { return "" }}
	w := waiter{versionMonitor: versionMonitor{jobWatcher: &jobWatcher{app: app, job: job}}, goal: "healthy"}
	if w.reached(groupProgress{Wanted: 1}, outcomeReady, nil) {
		t.Error("the job is healthy while its deployment runs")
	}

	job.Rollout.Status, job.Cause = state.RolloutSuccessful, cause.AutoReverted
	if !w.reached(groupProgress{Wanted: 1}, outcomeReady, nil) || w.unattainable() != "" {
		t.Error("the job is not healthy after an earlier rollback")
	}

	w.sawSubmitted = true
	if w.unattainable() == "" {
		t.Error("the rollback of the awaited version counts as success")
	}
}

// Between two crashes, every allocation can be healthy.
func TestWaitForHealthyNeedsAProvenVersion(t *testing.T) {
	for rollout, want := range map[*state.Rollout]bool{
		nil:                           true,
		{Status: state.RolloutFailed}: false,
		{Status: state.RolloutFailed, Proven: true}: true,
	} {
		job := &state.Job{Type: state.JobTypeService, Rollout: rollout}
		w := waiter{versionMonitor: versionMonitor{jobWatcher: &jobWatcher{job: job}}, goal: "healthy"}
		if got := w.reached(groupProgress{Wanted: 1}, outcomeReady, nil); got != want {
			t.Errorf("with the deployment %+v, healthy is %t, want %t", rollout, got, want)
		}
	}
}

func TestWaitForHealthyDoesNotWaitForAUser(t *testing.T) {
	for _, rollout := range []*state.Rollout{
		{Status: state.RolloutPaused},
		{Status: state.RolloutRunning, Groups: map[string]state.GroupRollout{"g": {Canaries: 1, Ready: true}}},
	} {
		for _, crashed := range []bool{false, true} {
			allocs := []api.AllocListItem{{OnProbation: crashed}}
			watcher := &jobWatcher{job: &state.Job{Rollout: rollout}, allocs: allocs}
			w := waiter{versionMonitor: versionMonitor{jobWatcher: watcher}, goal: "healthy"}
			if got := w.reached(groupProgress{Wanted: 1}, outcomeReady, w.allocs); got == crashed {
				t.Errorf("with the deployment %+v and crashed = %t, healthy is %t", rollout, crashed, got)
			}
		}
	}
}

func TestNextRegionWaitsForTheFirstDeployment(t *testing.T) {
	job := &state.Job{Type: state.JobTypeService, Rollout: &state.Rollout{Status: state.RolloutRunning, Fresh: true}}
	m := versionMonitor{jobWatcher: &jobWatcher{job: job}, untilHealthy: true}
	if m.deploymentOutcome(outcomeReady) != outcomeInProgress {
		t.Error("the region is done while its deployment runs")
	}

	job.Rollout.Status = state.RolloutSuccessful
	if m.deploymentOutcome(outcomeReady) != outcomeReady {
		t.Error("the region is not done after its deployment")
	}
}

func TestJobWithoutReplicasIsHealthyAfterAFailedDeployment(t *testing.T) {
	job := &state.Job{Rollout: &state.Rollout{Status: state.RolloutFailed}}
	w := waiter{versionMonitor: versionMonitor{jobWatcher: &jobWatcher{job: job}}, goal: "healthy"}
	if !w.reached(groupProgress{}, outcomeReady, nil) {
		t.Error("it waits for allocations that will never exist")
	}
}

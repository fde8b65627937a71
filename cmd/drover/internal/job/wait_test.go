package job

import (
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/status/verdict"
)

func TestWaitForHealthyFailsAfterARollback(t *testing.T) {
	job := &state.Job{Type: state.JobTypeService, Cause: cause.AutoReverted}
	app := &cli.App{Getenv: func(string) string { return "" }}
	w := waiter{versionMonitor: versionMonitor{jobWatcher: &jobWatcher{app: app, job: job, goal: verdict.Healthy}}}
	healthy := state.Verdict{Code: state.VerdictSucceeded}
	if w.unattainable(healthy) == "" {
		t.Error("the rollback of the awaited version counts as success")
	}
}

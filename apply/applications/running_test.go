package applications_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/state"
)

// rolling returns a service whose deployments fail after a minute.
func rolling(id string, config map[string]any) *state.Job {
	j := project(id, "web")
	j.Group("web").Tasks[0].Config = config
	j.Group("web").Update = state.UpdateStrategy{
		MaxParallel: 1, HealthCheck: state.HealthTaskStates, MinHealthyTime: 10 * time.Second,
		HealthyDeadline: 30 * time.Second, ProgressDeadline: time.Minute,
	}
	return j
}

func (c cluster) apply(stack string, jobs ...*state.Job) {
	c.t.Helper()
	req := &api.ApplyRequest{Stack: stack}
	if k, _, err := c.api.Stack(c.t.Context(), stack, api.QueryOptions{}); stack != "" && err == nil {
		req.StackModifyIndex = k.ModifyIndex
	}
	for _, j := range jobs {
		applied := api.ApplyJob{Job: j}
		if old, _, err := c.api.Job(c.t.Context(), j.ID, api.QueryOptions{}); err == nil {
			applied.JobModifyIndex = old.JobModifyIndex
		}
		req.Jobs = append(req.Jobs, applied)
	}
	c.check(c.api.ApplyJobs(c.t.Context(), req, api.WriteOptions{}))
}

func (c cluster) importImages(names ...string) {
	c.t.Helper()
	for _, name := range names {
		req := api.ImageImportRequest{Name: name, Source: "test.tar", Copies: 1}
		c.check(c.api.ImportImage(c.t.Context(), req, strings.NewReader(name), int64(len(name))))
	}
}

// await waits until an application has a condition.
func (c cluster) await(id string, code state.JobConditionCode) (app appview.ApplicationView) {
	c.t.Helper()
	c.Eventually(5*time.Minute, func() error {
		if app = c.read(id); app.Condition.Code != code {
			return fmt.Errorf("application %s has %+v, want %s", id, app.Condition, code)
		}
		return nil
	})
	return app
}

func TestFailedReleaseIsNotDescribedAsRunning(t *testing.T) {
	inCluster(t, func(c cluster) {
		c.importImages("shop:1", "shop:2", "shop:3")
		for _, tc := range []struct {
			id, stack string
			code      state.JobConditionCode
		}{
			{"job", "", state.JobDeploymentFailed},
			{"stack", "stack", state.JobDeploymentFailed},
			{"reverted", "reverted", state.JobIsRolledBack},
		} {
			c.apply(tc.stack, rolling(tc.id, map[string]any{"image": "shop:1"}))
			time.Sleep(time.Minute)
			before := c.await(tc.id, state.JobIsServing)

			broken := rolling(tc.id, map[string]any{"image": "shop:2", "start_error": "no such file"})
			broken.Group("web").Update.AutoRevert = tc.code == state.JobIsRolledBack
			c.apply(tc.stack, broken)
			app := c.await(tc.id, tc.code)
			runs, fixed := uint64(0), uint64(2)
			isOlder := app.NewerRelease != nil && app.DeployTime == before.DeployTime
			isRollback := tc.code == state.JobIsRolledBack
			if isRollback { // which is a separate release
				runs, fixed = 2, 3
			}
			if *app.Release != runs || isOlder == isRollback {
				c.t.Errorf("%s: got v%d in %+v, want v%d", tc.id, *app.Release, app.ApplicationSummary, runs)
			}
			if got := app.Processes[0].Image; !strings.Contains(got, "shop:1") {
				c.t.Errorf("%s: got the image %q", tc.id, got)
			}

			c.apply(tc.stack, rolling(tc.id, map[string]any{"image": "shop:3"}))
			time.Sleep(time.Minute)
			app = c.await(tc.id, state.JobIsServing)
			if *app.Release != fixed || app.NewerRelease != nil || !strings.Contains(app.Processes[0].Image, "shop:3") {
				c.t.Errorf("%s: after the fix, got v%d in %+v", tc.id, *app.Release, app)
			}
		}
	})
}

func TestCrashingReleaseStaysDown(t *testing.T) {
	inCluster(t, func(c cluster) {
		j := rolling("shop", map[string]any{"run_for": "3s", "exit_code": 1})
		restart := state.RestartPolicy{
			Attempts: 100, Interval: time.Hour, Delay: 2 * time.Second, Mode: state.RestartModeDelay,
		}
		j.Group("web").RestartPolicy, j.Group("web").Tasks[0].RestartPolicy = restart, restart
		c.run(j)
		time.Sleep(2 * time.Minute)

		for range 120 {
			got := c.read("shop").Condition
			if got.Code != state.JobIsDown || got.Severity != state.JobSeverityError {
				c.t.Fatalf("got %+v", got)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestStoppedOutranksComplete(t *testing.T) {
	inCluster(t, func(c cluster) {
		c.apply("shop", batch("migrate", 0), project("web", "web"))
		c.expect("shop", "shop running 1/1; migrate complete 0/1; web running 1/1")
		c.check(c.api.StopJob(c.t.Context(), "web", false, api.WriteOptions{}))
		c.expect("shop", "shop stopped 0/0; migrate complete 0/1; web stopped 0/0")
	})
}

func TestRollbackPlanNamesUnavailableProcesses(t *testing.T) {
	inCluster(t, func(c cluster) {
		c.importImages("shop:1", "shop:2", "cache:1")
		for _, image := range []string{"shop:1", "shop:2"} {
			j := project("shop", "web", "db", "pair", "recreated", "unchanged")
			for i := range j.TaskGroups {
				j.TaskGroups[i].Update = rolling("", nil).TaskGroups[0].Update
				j.TaskGroups[i].Tasks[0].Config = map[string]any{"image": image}
			}
			for _, name := range []string{"db", "pair", "unchanged"} {
				j.Group(name).Update.MaxSurge = new(0)
			}
			j.Group("pair").Count, j.Group("recreated").Count = 2, 2
			j.Group("recreated").Update.Recreate = true
			j.Group("unchanged").Tasks[0].Config = map[string]any{"image": "cache:1"}

			c.run(j)
			time.Sleep(2 * time.Minute)
			c.await("shop", state.JobIsServing)
		}

		var plan appview.RollbackPlan
		c.get("/v1/revert-plan/shop?to=0", &plan)
		if got := fmt.Sprint(plan.Unavailable); got != "[{shop db} {shop recreated}]" {
			c.t.Errorf("got %s with the steps %q", got, plan.Steps)
		}
	})
}

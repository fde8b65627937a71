package applications_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/agent/agenttest"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// cluster is a running cluster, whose scheduler decides the states.
type cluster struct {
	*agenttest.Cluster
	t   *testing.T
	api *api.Client
}

func inCluster(t *testing.T, f func(c cluster)) {
	dir := t.TempDir()
	simtime.Test(t, func(t *testing.T) {
		c := agenttest.New(t, dir, agenttest.Options{Servers: 1})
		defer c.Close()
		c.WaitReady(30 * time.Second)
		f(cluster{c, t, c.Nodes[0].API})
	})
}

func (c cluster) check(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c cluster) run(j *state.Job) {
	c.t.Helper()
	c.check(nil, c.Run(c.Nodes[0], j))
}

func (c cluster) get(path string, out any) {
	c.t.Helper()
	req, err := c.api.RawRequest(c.t.Context(), http.MethodGet, path, nil, nil)
	c.check(nil, err)
	res, err := c.api.RawDo(req)
	c.check(nil, err)
	defer func() { _ = res.Body.Close() }()

	c.check(nil, json.NewDecoder(res.Body).Decode(out))
}

func (c cluster) read(id string) (app appview.ApplicationView) {
	c.t.Helper()
	c.get("/v1/application/"+url.PathEscape(id), &app)
	return app
}

// expect waits until an application has a description.
func (c cluster) expect(id, want string) (app appview.ApplicationView) {
	c.t.Helper()
	c.Eventually(5*time.Minute, func() error {
		app = c.read(id)
		if got := describe(app); got != want {
			return fmt.Errorf("application %s is\n%s, want\n%s", id, got, want)
		}
		return nil
	})
	return app
}

func describe(app appview.ApplicationView) string {
	parts := []string{fmt.Sprintf("%s %s %d/%d", app.ID, app.State, app.Ready, app.Wanted)}
	for _, p := range app.Processes {
		parts = append(parts, fmt.Sprintf("%s %s %d/%d", p.Name, p.State, p.Ready, p.Wanted))
	}
	for _, c := range app.Commands {
		text := fmt.Sprint(c.Name, " ", c.State)
		if c.LastRun != nil {
			text += ", last run " + c.LastRun.Result
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, "; ")
}

func (c cluster) expectProblems(want bool) {
	c.t.Helper()
	overview, err := c.api.Overview(c.t.Context())
	c.check(nil, err)
	if len(overview.Problems) > 0 != want {
		c.t.Errorf("the cluster's health disagrees: %+v", overview.Problems)
	}
}

// project returns a service with one group for each name.
func project(id string, groups ...string) *state.Job {
	j := agenttest.Job(id, 1)
	j.TaskGroups = nil
	for _, name := range groups {
		g := agenttest.Job(id, 1).TaskGroups[0]
		g.Name = name
		j.TaskGroups = append(j.TaskGroups, g)
	}
	return j
}

func batch(id string, exitCode int) *state.Job {
	j := agenttest.Job(id, 1)
	j.Type = state.JobTypeBatch
	finish(&j.TaskGroups[0], exitCode)
	return j
}

// finish makes a group exit once.
func finish(g *state.TaskGroup, exitCode int) {
	g.ReschedulePolicy = state.ReschedulePolicy{Delay: 5 * time.Second, DelayFunction: state.DelayConstant}
	g.RestartPolicy.Attempts, g.Tasks[0].RestartPolicy.Attempts = 0, 0
	g.Tasks[0].Config = map[string]any{
		"run_for": "20s", "exit_code": exitCode, "command": "report", "args": []string{"--all"},
	}
}

func TestEachProcessHasItsOwnState(t *testing.T) {
	inCluster(t, func(c cluster) {
		j := project("shop", "web", "worker", "idle")
		j.Group("web").Count, j.Group("idle").Count = 2, 0
		c.run(j)
		c.expect("shop", "shop running 3/3; web running 2/2; worker running 1/1; idle stopped 0/0")
		c.expectProblems(false)

		// The previous version keeps serving.
		j.Group("worker").Tasks[0].Config = map[string]any{"start_error": "no such file"}
		c.run(j)
		c.expect("shop", "shop failing 3/3; web running 2/2; worker failing 1/1; idle stopped 0/0")
		c.expectProblems(true)

		c.check(c.api.StopJob(c.t.Context(), "shop", false, api.WriteOptions{}))
		c.expect("shop", "shop stopped 0/0; web stopped 0/0; worker stopped 0/0; idle stopped 0/0")

		j = project("large", "web", "db")
		j.Group("db").Tasks[0].Resources.MemoryMB = 1 << 24
		c.run(j)
		c.expect("large", "large unplaced 1/2; web running 1/1; db unplaced 0/1")
	})
}

func TestOnlyChangedProcessesAwaitPromotion(t *testing.T) {
	inCluster(t, func(c cluster) {
		j := project("shop", "web", "db")
		j.Group("web").Update = state.UpdateStrategy{
			MaxParallel: 1, Canary: 1, HealthCheck: state.HealthTaskStates, MinHealthyTime: time.Second,
			HealthyDeadline: time.Minute, ProgressDeadline: 10 * time.Minute,
		}
		c.run(j)
		c.expect("shop", "shop running 2/2; web running 1/1; db running 1/1")

		j.Group("web").Tasks[0].Env = map[string]string{"VERSION": "2"}
		c.run(j)
		c.expect("shop", "shop promote 2/2; web promote 1/1; db running 1/1")
	})
}

func TestFailedCommandFailsItsApplication(t *testing.T) {
	inCluster(t, func(c cluster) {
		j := project("shop", "web", "report")
		g := j.Group("report")
		g.Count, g.Schedule = 0, &state.GroupSchedule{Cron: "0 3 * * *"}
		for i := range j.TaskGroups {
			j.TaskGroups[i].Update = state.UpdateStrategy{
				MaxParallel: 1, HealthCheck: state.HealthTaskStates, MinHealthyTime: 30 * time.Second,
				HealthyDeadline: time.Minute, ProgressDeadline: 10 * time.Minute,
			}
		}
		finish(g, 1)
		c.run(j)
		c.expect("shop", "shop rollout 1/1; web running 1/1; report starting")

		got := c.expect("shop", "shop running 1/1; web running 1/1; report scheduled").Commands[0]
		next := time.Now().UTC().Truncate(24 * time.Hour).Add(3 * time.Hour)
		text := fmt.Sprint(got.Job, got.Schedule, got.Command)
		if text != "shop-report[0 3 * * *] [report --all]" || got.NextRun != next.UnixNano() {
			c.t.Errorf("got the command %+v", got)
		}

		c.check(c.api.ForcePeriodicJob(c.t.Context(), "shop-report", api.WriteOptions{}))
		c.expect("shop", "shop running 1/1; web running 1/1; report scheduled, last run running")
		const failed = "shop failing 1/1; web running 1/1; report failing, last run failed"
		app := c.expect("shop", failed)
		c.expectProblems(true)
		if app.StateJob != "shop-report" || app.Condition.Code != state.JobRunFailing {
			c.t.Errorf("the state is that of %s: %+v", app.StateJob, app.Condition)
		}

		run := app.Commands[0].LastRun.Job
		c.expect(appview.JobPrefix+run, failed)
		c.check(c.api.StopJob(c.t.Context(), run, false, api.WriteOptions{}))
		c.expect("shop", "shop running 1/1; web running 1/1; report scheduled, last run stopped")
		c.expectProblems(false)

		j.TaskGroups = j.TaskGroups[:1]
		c.run(j)
		if app := c.expect("shop", "shop running 1/1; shop running 1/1"); len(app.Jobs) != 1 {
			c.t.Errorf("a removed schedule is still among the jobs %v", app.Jobs)
		}
	})
}

func TestJobsOfEveryType(t *testing.T) {
	inCluster(t, func(c cluster) {
		system, convert, nightly := agenttest.Job("agent", 1), batch("convert", 0), batch("nightly", 0)
		system.Type, system.TaskGroups[0].ReschedulePolicy = state.JobTypeSystem, state.ReschedulePolicy{}
		convert.ParameterizedJob = &state.ParameterizedJob{Payload: state.PayloadOptional}
		nightly.Periodic = &state.Periodic{Specs: []string{"0 3 * * *"}, Enabled: true}
		for _, j := range []*state.Job{system, convert, nightly, batch("good", 0), batch("bad", 1)} {
			c.run(j)
		}

		c.expect("agent", "agent running 1/1; agent running 1/1")
		c.expect("good", "good complete 0/0; good complete 0/1")
		c.expect("bad", "bad failing 0/0; bad failing 0/1")
		c.expect("nightly", "nightly scheduled 0/0; nightly scheduled")

		c.check(c.api.DispatchJob(c.t.Context(), "convert", &api.DispatchRequest{}, api.WriteOptions{}))
		app := c.expect("convert", "convert scheduled 0/0; convert scheduled, last run succeeded")
		if !app.Commands[0].Parameterized || app.Commands[0].NextRun != 0 {
			c.t.Errorf("got the command %+v", app.Commands[0])
		}
	})
}

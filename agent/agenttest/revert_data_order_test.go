package agenttest

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// applyStack applies jobs to the stack "shop", and waits for their deployments.
func (l *releaseLog) applyStack(jobs ...*state.Job) {
	l.t.Helper()
	ctx, req := l.t.Context(), &api.ApplyRequest{Stack: "shop"}
	if k, _, err := l.via.API.Stack(ctx, "shop", api.QueryOptions{}); err == nil {
		req.StackModifyIndex = k.ModifyIndex
	}
	for _, j := range jobs {
		applied := api.ApplyJob{Job: j}
		if old, _, err := l.via.API.Job(ctx, j.ID, api.QueryOptions{}); err == nil {
			applied.JobModifyIndex = old.JobModifyIndex
		}
		req.Jobs = append(req.Jobs, applied)
	}

	if _, err := l.via.API.ApplyJobs(ctx, req, api.WriteOptions{}); err != nil {
		l.t.Fatal(err)
	}
	for _, j := range jobs {
		l.settle(j.ID)
	}
}

// revertStackData reverts the stack to its first version.
func (l *releaseLog) revertStackData() {
	l.t.Helper()
	req := api.DataRevertRequest{Version: new(uint64)}
	_, err := l.via.API.RevertStackData(l.t.Context(), "shop", req, api.WriteOptions{})
	if err != nil {
		l.t.Fatal(err)
	}
}

// startedAfter returns when a job's newest allocation was placed, counted from that of another job.
func (l *releaseLog) startedAfter(id, other string) time.Duration {
	newest := func(id string) (placed int64) {
		for a := range l.Leader().snapshot().AllocsByJob(api.DefaultNamespace, id) {
			placed = max(placed, a.CreateTime)
		}
		return placed
	}
	return time.Duration(newest(id) - newest(other))
}

func TestUndoneRunsDoNotTouchRestoredData(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		scheduled := func(release string) *state.Job {
			job, g := releaseJob("db", release, "pg"), releaseJob("db", release, "pg").TaskGroups[0]
			job.TaskGroups[0].Update.MinHealthyTime = 90 * time.Second // a run is due meanwhile
			job.TaskGroups[0].Update.HealthyDeadline = 5 * time.Minute
			job.TaskGroups[0].Update.ProgressDeadline = 10 * time.Minute
			g.Name, g.Count, g.Schedule = "cron", 0, &state.GroupSchedule{Cron: "* * * * *"}
			g.Update.Snapshot, g.Tasks[0].Config = nil, map[string]any{"run_for": "59s"}
			g.Tasks[0].Env = map[string]string{"RELEASE": "run" + release}
			job.TaskGroups = append(job.TaskGroups, g)
			return job
		}
		l.deploy(scheduled("1"))
		l.deploy(scheduled("2"))
		time.Sleep(150 * time.Second)

		kept := l.mustRevertData("db").Restore.Previous
		l.awaitRestore("pg", state.RestoreDone)
		l.settle("db")
		time.Sleep(2 * time.Minute)

		if data := l.data("pg", kept); !strings.Contains(data, "run2") {
			t.Errorf("the replaced data is %q", data)
		}
		data := l.data("pg", "")
		since := data[strings.LastIndex(data, "+1"):]
		if strings.Contains(data, "2") || !strings.Contains(since, "+run1") {
			t.Errorf("the volume has %q, and only release 1 may run on it", data)
		}
	})
}

// slowDatabase returns a job that is ready half a minute after its start, and healthy 10 seconds later.
func slowDatabase(release string) *state.Job {
	job := releaseJob("db", release, "pg")
	g := &job.TaskGroups[0]
	g.Update.HealthyDeadline, g.Update.ProgressDeadline = 5*time.Minute, 10*time.Minute
	g.Update.MinHealthyTime = 10 * time.Second
	g.Tasks[0].Config = map[string]any{"start_block_for": "30s"}
	return job
}

func TestRevertedJobStartsAfterItsDatabase(t *testing.T) {
	for name, c := range map[string]struct {
		database string // its second release
		mutual   bool   // it also lists the volume of the application
		waits    bool
	}{
		"unchanged":       {database: "a", waits: true},
		"also reverted":   {database: "b", waits: true},
		"each lists both": {database: "b", mutual: true},
	} {
		t.Run(name, func(t *testing.T) {
			withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
				apply := func(release, database string) {
					db, web := slowDatabase(database), releaseJob("web", release, "uploads")
					web.TaskGroups[0].Update.Snapshot = &[]string{"pg", "uploads"}
					if c.mutual {
						db.TaskGroups[0].Update.Snapshot = &[]string{"pg", "uploads"}
					}
					l.applyStack(db, web)
				}
				apply("1", "a")
				apply("2", c.database)

				l.revertStackData()
				l.awaitRestore("pg", state.RestoreDone)
				l.settle("web")
				l.WaitRunning(l.via, "db", 1, time.Minute)
				delay := l.startedAfter("web", "db")
				if (delay >= 40*time.Second) != c.waits || delay.Abs() > time.Minute {
					t.Errorf("web has started %s after db", delay)
				}
			})
		})
	}
}

func TestRevertedJobDoesNotWaitForever(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(releaseJob("db", "a", "pg"))
		for _, release := range []string{"1", "2"} {
			web := releaseJob("web", release)
			web.TaskGroups[0].Update.Snapshot = &[]string{"pg"}
			l.deploy(web)
		}
		broken := releaseJob("db", "b", "pg")
		broken.TaskGroups[0].Tasks[0].Config = map[string]any{"start_block_for": "1h"}
		broken.TaskGroups[0].Update.AutoRevert, broken.TaskGroups[0].Update.NoFallback = false, true
		l.submit(l.via, broken)
		time.Sleep(time.Minute)

		l.mustRevertData("web")
		l.awaitRestore("pg", state.RestoreDone)
		time.Sleep(4 * time.Minute)
		l.WaitRunning(l.via, "web", 0, 0)
		l.WaitRunning(l.via, "web", 1, 2*time.Minute)
		l.settle("web")
	})
}

func TestRemovedJobStopsOnlyWithTheRestore(t *testing.T) {
	for step, running := range map[string]int{"preparing": 1, "stopping": 1, "done": 0} {
		t.Run(step, func(t *testing.T) {
			withSteadyNetwork(t, 1, 1, func(t *testing.T, l *releaseLog) {
				l.applyStack(slowJob("a", "pg"))
				l.applyStack(slowJob("b", "pg"), releaseJob("worker", "b"))

				l.revertStackData()
				l.awaitStep(step)
				if step != "done" {
					if _, err := l.via.API.CancelSnapshotRestore(t.Context(), "pg", api.WriteOptions{}); err != nil {
						t.Fatal(err)
					}
				}

				time.Sleep(time.Minute)
				l.WaitRunning(l.via, "worker", running, 0)
				allocs, _ := l.Allocs(l.via, "worker")
				if interrupted := len(allocs) > 1; interrupted != (step == "stopping") {
					t.Errorf("the worker has had %d allocations", len(allocs))
				}
			})
		})
	}
}

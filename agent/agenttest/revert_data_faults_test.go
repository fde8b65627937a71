package agenttest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/state"
)

// restoreSteps are the states at which the tests interrupt the restore of two volumes.
var restoreSteps = []string{"preparing", "stopping", "replacing", "second volume", "done"}

// awaitStep waits until the restore of the volume "pg" is at a step. Each takes longer than one request.
func (l *releaseLog) awaitStep(step string) {
	l.t.Helper()
	for start := time.Now(); time.Since(start) < time.Minute; {
		r, err := l.via.API.SnapshotRestore(l.t.Context(), "pg", api.QueryOptions{})
		if err == nil && (r.Phase == step || (step == "second volume" && r.Volumes[0].Restored)) {
			return
		}
	}
	l.t.Fatalf("the restore has not reached the step %q", step)
}

// withSteadyNetwork is like withReleaseLog, with a constant latency.
func withSteadyNetwork(t *testing.T, servers, workers int, f func(t *testing.T, l *releaseLog)) {
	o := Options{Servers: servers, Clients: workers, Config: serversOnly(servers), Latency: 2 * time.Millisecond}
	withReleaseLogIn(t, o, f)
}

// slowJob is like releaseJob, but takes a while to stop.
func slowJob(release string, volumes ...string) *state.Job {
	job := releaseJob("db", release, volumes...)
	job.TaskGroups[0].Tasks[0].ShutdownDelay = time.Second
	return job
}

func TestRevertDataSurvivesKills(t *testing.T) {
	for _, victim := range []string{"leader", "agent", "machine"} {
		for _, step := range restoreSteps {
			t.Run(victim+"/"+step, func(t *testing.T) {
				if step != "replacing" {
					tier.Slow(t, "starts four agents for each step")
				}
				withSteadyNetwork(t, 3, 1, func(t *testing.T, l *releaseLog) { killDuringRestore(l, victim, step) })
			})
		}
	}
}

func killDuringRestore(l *releaseLog, victim, step string) {
	l.deploy(slowJob("a", "pg", "wal"))
	l.deploy(slowJob("b", "pg", "wal"))
	leader, worker := l.Leader(), l.primary("pg")

	l.via = leader
	kept := l.mustRevertData("db").Restore.Previous
	l.awaitStep(step)
	switch victim {
	case "leader":
		leader.Crash()
		l.via = worker
	case "agent":
		worker.Crash()
		time.Sleep(5 * time.Second)
		worker.Restart()
	case "machine":
		worker.Die()
		time.Sleep(2 * time.Minute)
		worker.Restart()
	}

	l.awaitRestore("pg", state.RestoreDone)
	l.settle("db")
	for _, volume := range []string{"pg", "wal"} {
		l.wantSnapshots(volume, kept, "update-db-1")
		l.wantRestored(volume, kept)
	}
}

// wantRestored checks that only release a has run on the restored data, and only release b on the replaced data.
func (l *releaseLog) wantRestored(volume, kept string) {
	l.t.Helper()
	if data := l.data(volume, ""); !strings.HasPrefix(data, "+a-a+a") || strings.Contains(data, "b") {
		l.t.Errorf("%s has %q", volume, data)
	}
	if data := l.data(volume, kept); !strings.HasPrefix(data, "+a-a+b") || strings.Count(data, "+a") != 1 {
		l.t.Errorf("the replaced data of %s is %q", volume, data)
	}
}

func TestRevertDataContinuesAfterAFailover(t *testing.T) {
	replicated := func(release string) *state.Job {
		job := slowJob(release, "pg", "wal")
		g := &job.TaskGroups[0]
		g.Singleton = true
		for name, r := range g.Volumes {
			r.Replicas = 1
			g.Volumes[name] = r
		}
		return job
	}

	for _, step := range restoreSteps[1:4] {
		t.Run(step, func(t *testing.T) {
			withSteadyNetwork(t, 1, 2, func(t *testing.T, l *releaseLog) {
				l.deploy(replicated("a"))
				l.deploy(replicated("b"))
				time.Sleep(time.Minute)
				primary := l.primary("pg")

				kept := l.mustRevertData("db").Restore.Previous
				l.awaitStep(step)
				primary.Die()
				l.awaitRestore("pg", state.RestoreDone)
				l.settle("db")
				l.wantRestored("pg", kept)
				l.wantRestored("wal", kept)

				// The former primary may have another snapshot of that name.
				primary.Restart()
				l.Eventually(5*time.Minute, func() error {
					v, _, err := l.via.API.Volume(t.Context(), "pg", api.QueryOptions{})
					if err == nil && !slices.ContainsFunc(v.Pool.Replicas(), v.Pool.Current) {
						err = fmt.Errorf("the members are %+v", v.Pool.Members)
					}
					return err
				})
			})
		})
	}
}

func TestStuckRestoreIsReportedAndCanBeCanceled(t *testing.T) {
	for step, undecided := range map[string]bool{"stopping": false, "replacing": true} {
		t.Run(step, func(t *testing.T) {
			withSteadyNetwork(t, 1, 1, func(t *testing.T, l *releaseLog) { cancelStuckRestore(l, step, undecided) })
		})
	}
}

func cancelStuckRestore(l *releaseLog, step string, undecided bool) {
	ctx, c := l.t.Context(), l.via.API
	job := slowJob("a", "pg")
	job.TaskGroups[0].Update.AutoRevert = false // so that only the gate keeps it from running
	l.deploy(job)
	l.deploy(slowJob("b", "pg"))
	worker := l.primary("pg")

	l.mustRevertData("db")
	l.awaitStep(step)
	worker.Die()
	l.Eventually(5*time.Minute, func() error {
		o, err := c.Overview(ctx)
		stuck := func(p state.Problem) bool {
			return strings.Contains(p.What, "restore of snapshot update-db-1") && strings.Contains(p.Why, worker.Name)
		}
		if err == nil && !slices.ContainsFunc(o.Problems, stuck) {
			err = fmt.Errorf("the problems are %+v", o.Problems)
		}
		return err
	})

	r, err := c.CancelSnapshotRestore(ctx, "pg", api.WriteOptions{})
	if err != nil || r.Undecided != undecided {
		l.t.Fatalf("got %+v, %v", r, err)
	}
	worker.Restart()
	if undecided {
		time.Sleep(time.Minute)
		l.WaitRunning(l.via, "db", 0, 0)
		o, err := c.Overview(ctx)
		if err != nil || !strings.Contains(fmt.Sprint(o.Problems), "drover job revert --data db") {
			l.t.Errorf("got %+v, %v", o, err)
		}
		if _, err := c.RevertJobData(ctx, "db", api.DataRevertRequest{DryRun: true}, api.WriteOptions{}); err != nil {
			l.t.Errorf("the suggested command is refused: %v", err)
		}
		if _, err := c.AllowEmptyVolume(ctx, "pg", api.WriteOptions{}); err != nil {
			l.t.Fatal(err)
		}
	}

	l.WaitRunning(l.via, "db", 1, 5*time.Minute)
	if data := l.data("pg", ""); strings.Count(data, "+a") != 1 || !strings.HasSuffix(data, "+b") {
		l.t.Errorf("the volume has %q, and only release b may run on it", data)
	}
}

func TestRestoreFromABackupIsCanceled(t *testing.T) {
	withSteadyNetwork(t, 1, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(slowJob("a", "pg"))
		l.deploy(slowJob("b", "pg"))
		l.mustRevertData("db")
		l.awaitStep("stopping")
		backup := l.backup(l.via)
		l.awaitRestore("pg", state.RestoreDone)
		l.settle("db")

		// The restore in the backup would set aside the writes since.
		l.restore(l.via, backup)
		if r := l.awaitRestore("pg", state.RestoreCanceled); !strings.Contains(r.Problem, "from a backup") {
			t.Errorf("got %+v", r)
		}
	})
}

// The node dies before a good version is healthy. Nobody knows what that has acknowledged.
func TestNewVersionStaysAfterAFailover(t *testing.T) {
	replicated := func(release string) *state.Job {
		job := revertingJob(release, false)
		g := &job.TaskGroups[0]
		r := g.Volumes["pg"]
		r.Replicas = 1
		g.Singleton, g.Volumes["pg"], g.Update.MinHealthyTime = true, r, 10*time.Second
		return job
	}

	withSteadyNetwork(t, 1, 2, func(t *testing.T, l *releaseLog) {
		l.deploy(replicated("a"))
		time.Sleep(time.Minute)
		l.submit(l.via, replicated("b"))
		time.Sleep(3 * time.Second)
		l.primary("pg").Die()

		time.Sleep(5 * time.Minute)
		l.WaitRunning(l.via, "db", 1, 5*time.Minute)
		if data := l.data("pg", ""); !strings.HasSuffix(data, "+b") {
			t.Errorf("the volume has %q", data)
		}
		if o, err := l.via.API.Overview(t.Context()); err != nil || strings.Contains(fmt.Sprint(o), "was rolled back") {
			t.Errorf("got %+v, %v", o, err)
		}
	})
}

func TestRestoreStopsNoJobThatCannotStartAgain(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		ctx, c, w := t.Context(), l.via.API, api.WriteOptions{}
		l.deploy(releaseJob("db", "a", "pg"))
		node, _, err := c.Node(ctx, l.primary("pg").ID(), api.QueryOptions{})
		if err != nil {
			t.Fatal(err)
		}
		large := func(job *state.Job) *state.Job {
			job.TaskGroups[0].Tasks[0].Resources.MemoryMB = node.Resources.MemoryMB * 6 / 10
			return job
		}

		l.deploy(large(releaseJob("db", "b", "pg")))
		l.deploy(releaseJob("db", "c", "pg"))
		l.deploy(large(releaseJob("other", "a")))
		_, err = l.revertData("db")
		l.wantRefusal(err, "could not start again")

		if _, err := c.SetEligibility(ctx, node.ID, state.NodeIneligible, w); err != nil {
			t.Fatal(err)
		}
		_, err = c.RestoreVolume(ctx, "pg", api.VolumeSnapshotRequest{Name: "update-db-1", StopJobs: true}, w)
		l.wantRefusal(err, "accepts no new allocations")
		l.wantData("pg", "", "+a-a+b-b+c")
	})
}

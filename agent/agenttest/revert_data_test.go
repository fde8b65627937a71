package agenttest

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

func (l *releaseLog) revertData(id string, version ...uint64) (*api.DataRevertResponse, error) {
	var req api.DataRevertRequest
	if len(version) > 0 {
		req.Version = &version[0]
	}
	return l.via.API.RevertJobData(l.t.Context(), id, req, api.WriteOptions{})
}

func (l *releaseLog) mustRevertData(id string, version ...uint64) *api.DataRevertResponse {
	l.t.Helper()
	resp, err := l.revertData(id, version...)
	if err != nil {
		l.t.Fatal(err)
	}
	return resp
}

func (l *releaseLog) wantRefusal(err error, want string) {
	l.t.Helper()
	if !errors.Is(err, api.ErrConflict) || !strings.Contains(err.Error(), want) {
		l.t.Errorf("got %v, want a conflict with %q", err, want)
	}
}

// awaitRestore waits until the latest restore of a volume has reached a phase.
func (l *releaseLog) awaitRestore(volume, phase string) (r *api.SnapshotRestoreView) {
	l.t.Helper()
	l.Eventually(15*time.Minute, func() (err error) {
		r, err = l.via.API.SnapshotRestore(l.t.Context(), volume, api.QueryOptions{})
		if err == nil && r.Phase != phase {
			err = fmt.Errorf("the restore is %+v", r)
		}
		return err
	})
	return r
}

func (l *releaseLog) primary(volume string) *Node {
	l.t.Helper()
	v, _, err := l.via.API.Volume(l.t.Context(), volume, api.QueryOptions{})
	if err != nil {
		l.t.Fatal(err)
	}
	return l.Nodes[slices.IndexFunc(l.Nodes, func(n *Node) bool { return n.Name == v.NodeName })]
}

func TestRevertDataBackAndForth(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(releaseJob("db", "a", "pg", "wal"))
		_, err := l.revertData("db")
		l.wantRefusal(err, "has no snapshot to return to")
		l.deploy(releaseJob("db", "b", "pg", "wal"))

		back := l.mustRevertData("db")
		l.wantRefusal(l.Run(l.via, releaseJob("db", "c", "pg", "wal")), "its data is being restored")
		l.awaitRestore("pg", state.RestoreDone)
		l.settle("db")
		for _, volume := range []string{"pg", "wal"} {
			l.wantData(volume, "", "+a-a+a")
			l.wantData(volume, back.Restore.Previous, "+a-a+b-b")
		}
		_, err = l.revertData("db")
		l.wantRefusal(err, "has already been restored")

		forth := l.mustRevertData("db", 1)
		l.awaitRestore("pg", state.RestoreDone)
		l.settle("db")
		l.wantData("pg", "", "+a-a+b-b+b")
		l.wantData("pg", forth.Restore.Previous, "+a-a+a-a")
	})
}

func TestRevertDataPastVersionsThatNeededNoSnapshot(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		withWeb := func(release, web string) *state.Job {
			job, g := releaseJob("db", release, "pg", "wal"), releaseJob("db", web).TaskGroups[0]
			g.Name = "web"
			job.TaskGroups = append(job.TaskGroups, g)
			return job
		}
		l.deploy(withWeb("a", "1"))
		l.deploy(withWeb("a", "2"))
		l.deploy(withWeb("b", "2"))

		l.mustRevertData("db", 0)
		l.awaitRestore("pg", state.RestoreDone)
		l.settle("db")
		l.wantData("wal", "", "+a-a+a")
	})
}

func TestRevertDataAfterRollbacks(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(releaseJob("db", "a", "pg"))
		l.deploy(releaseJob("db", "bad", "pg"))
		if resp := l.mustRevertData("db"); resp.Version != 0 {
			t.Errorf("after an automatic rollback, the target is version %d", resp.Version)
		}
		l.awaitRestore("pg", state.RestoreDone)
		l.settle("db")
		l.wantData("pg", "", "+a-a+a")

		l.deploy(releaseJob("db", "b", "pg"))
		if _, err := l.via.API.RevertJob(t.Context(), "db", 3, nil, api.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		l.settle("db")
		if resp := l.mustRevertData("db"); resp.Version != 3 {
			t.Errorf("after a revert without the data, the target is version %d", resp.Version)
		}
		l.awaitRestore("pg", state.RestoreDone)
		l.settle("db")
		l.wantData("pg", "", "+a-a+a-a+a")
	})
}

// The migration runs in a job whose replicas reach the database through the network.
func TestRevertDataStopsTheDatabase(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		web := func(release string) *state.Job {
			job := releaseJob("web", release)
			g := &job.TaskGroups[0]
			g.Count, g.Update.Snapshot = 3, &[]string{"pg"}
			return job
		}
		l.deploy(releaseJob("db", "a", "pg"))
		l.deploy(web("1"))
		l.deploy(web("2"))

		resp := l.mustRevertData("web")
		if got := fmt.Sprint(resp.Stops); got != "[{default db} {default web}]" {
			t.Errorf("the jobs that stop are %s", got)
		}
		l.awaitRestore("pg", state.RestoreDone)
		l.settle("web")
		l.WaitRunning(l.via, "db", 1, time.Minute)
		l.wantData("pg", "", "+a+a")

		allocs, _ := l.Allocs(l.via, "web")
		for _, a := range allocs {
			if a.CreateIndex > resp.Restore.ID && a.JobVersion != 2 {
				t.Errorf("version %d has run on the restored data", a.JobVersion)
			}
		}
	})
}

func TestRevertDataIsRefusedBeforeAnythingStops(t *testing.T) {
	withReleaseLog(t, 2, func(t *testing.T, l *releaseLog) {
		l.deploy(releaseJob("db", "a", "pg"))
		for _, release := range []string{"b", "c"} {
			req := api.VolumeUpdateRequest{UpdateSnapshots: new(release == "c")}
			if _, err := l.via.API.UpdateVolume(t.Context(), "pg", req, api.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			l.deploy(releaseJob("db", release, "pg"))
		}
		l.deploy(releaseJob("db", "d", "pg"))

		_, err := l.revertData("db", 0)
		l.wantRefusal(err, "has run without a snapshot")

		_, err = l.via.API.DeleteVolumeSnapshot(t.Context(), "pg", api.VolumeSnapshotRequest{Name: "update-db-2"},
			api.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		_, err = l.revertData("db", 1)
		l.wantRefusal(err, "does not have snapshot update-db-2")
		l.wantData("pg", "", "+a-a+b-b+c-c+d")

		l.primary("pg").Die()
		time.Sleep(time.Minute)
		_, err = l.revertData("db")
		l.wantRefusal(err, "its primary node")
	})
}

func TestGoingForwardRepeatsTheMigration(t *testing.T) {
	migrations := map[string]func(j *state.Job, release string){
		"before_deploy": func(j *state.Job, _ string) {
			task := &j.TaskGroups[0].Tasks[0]
			task.BeforeDeploy = &state.BeforeDeploy{Command: "migrate", Timeout: time.Minute}
			task.Config = map[string]any{"run_for": "30s"} // it outlasts min_healthy_time
		},
		"one-shot group": func(j *state.Job, release string) {
			g := releaseJob("db", release, "pg").TaskGroups[0]
			g.Name, g.Tasks[0].Config = "migrate", map[string]any{"run_for": "1s"}
			g.Tasks[0].RestartPolicy.OnFailure = true
			j.TaskGroups[0].DependsOn = []state.Dependency{
				{Group: g.Name, Condition: state.DependsCompleted, Ordered: true},
			}
			j.TaskGroups = append(j.TaskGroups, g)
		},
	}
	for name, migrate := range migrations {
		t.Run(name, func(t *testing.T) {
			withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) { goForward(l, migrate) })
		})
	}
}

func goForward(l *releaseLog, migrate func(j *state.Job, release string)) {
	l.deploy(releaseJob("db", "a", "pg"))
	next := releaseJob("db", "b", "pg")
	migrate(next, "b")
	l.deploy(next)
	wantStarts := func(want int) {
		l.t.Helper()
		if data := l.data("pg", ""); strings.Count(data, "+b") != want {
			l.t.Errorf("the volume has %q, want %d starts of b", data, want)
		}
	}
	wantStarts(2)

	l.mustRevertData("db")
	l.awaitRestore("pg", state.RestoreDone)
	l.settle("db")
	wantStarts(0)

	if _, err := l.via.API.RevertJob(l.t.Context(), "db", 1, nil, api.WriteOptions{}); err != nil {
		l.t.Fatal(err)
	}
	l.settle("db")
	wantStarts(2)
}

func TestRevertDataKeepsWhatWorksWithoutTheOldImage(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		var digests []string
		for _, release := range []string{"a", "b"} {
			res, err := importAs(t, l.via.API, "db:"+release, l.Nodes[1].ID())
			if err != nil {
				t.Fatal(err)
			}
			digests = append(digests, res.Images[0].Digest)

			job := releaseJob("db", release, "pg")
			job.TaskGroups[0].Tasks[0].Config = map[string]any{"image": "db:" + release}
			l.deploy(job)
		}
		l.Nodes[1].Machine.LoseImage(digests[0])

		l.mustRevertData("db")
		if r := l.awaitRestore("pg", state.RestoreCanceled); !strings.Contains(r.Problem, "cannot start") {
			t.Errorf("the restore is %+v", r)
		}
		l.settle("db")
		l.wantData("pg", "", "+a-a+b")
	})
}

func TestStackRevertData(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.applyStack(releaseJob("db", "a", "pg"), releaseJob("cache", "same"))
		l.applyStack(releaseJob("db", "bad", "pg"), releaseJob("cache", "same"))

		resp, err := l.via.API.RevertStackData(t.Context(), "shop", api.DataRevertRequest{}, api.WriteOptions{})
		if err != nil || resp.Version != 0 || fmt.Sprint(resp.Stops) != "[{default db}]" {
			t.Fatalf("got %+v, %v", resp, err)
		}
		l.awaitRestore("pg", state.RestoreDone)
		l.settle("db")
		l.wantData("pg", "", "+a-a+a")
	})
}

func TestVolumeRestoreStopsAndStartsJobs(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(releaseJob("db", "a", "pg", "wal"))
		l.deploy(releaseJob("db", "b", "pg", "wal"))

		req := api.VolumeSnapshotRequest{Name: "update-db-1"}
		_, err := l.via.API.RestoreVolume(t.Context(), "wal", req, api.WriteOptions{})
		l.wantRefusal(err, "is using volume")

		req.StopJobs = true
		res, err := l.via.API.RestoreVolume(t.Context(), "wal", req, api.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		l.WaitRunning(l.via, "db", 1, time.Minute)
		for _, volume := range []string{"pg", "wal"} {
			l.wantData(volume, "", "+a-a+b")
			l.wantData(volume, res.Previous, "+a-a+b-b")
		}
	})
}

func revertingJob(release string, autoRevert bool) *state.Job {
	job := releaseJob("db", release, "pg")
	u := &job.TaskGroups[0].Update
	u.AutoRevert, u.NoFallback, u.Snapshot = autoRevert, false, nil
	return job
}

func TestAutomaticRevertData(t *testing.T) {
	for _, autoRevert := range []bool{true, false} {
		t.Run(fmt.Sprint("auto_revert ", autoRevert), func(t *testing.T) {
			o := Options{Servers: 1, Clients: 1, Config: serversOnly(1), Alerts: true}
			withReleaseLogIn(t, o, func(t *testing.T, l *releaseLog) {
				l.deploy(revertingJob("a", autoRevert))
				l.deploy(revertingJob("bad", autoRevert))

				kept := l.awaitRestore("pg", state.RestoreDone).Previous
				l.wantData("pg", "", "+a-a+a")
				if data := l.data("pg", kept); strings.ReplaceAll(data, "+bad", "") != "+a-a" || data == "+a-a" {
					t.Errorf("the replaced data is %q", data)
				}

				l.Eventually(5*time.Minute, l.received("rollback", "firing db"))
				text := fmt.Sprint(l.Alerts.Messages())
				if !strings.Contains(text, "update-db-1") || !strings.Contains(text, kept) {
					t.Errorf("the alerts are %s", text)
				}
			})
		})
	}
}

func TestAutomaticRevertDataIsNarrow(t *testing.T) {
	// Release b is reachable from its start, whatever its check says.
	withCheck := func(status string, config map[string]any) *state.Job {
		job := revertingJob("b", false)
		job.TaskGroups[0].Update.RevertData = true
		task := &job.TaskGroups[0].Tasks[0]
		task.Config = config
		task.Services = []state.Service{{Name: "db", Checks: []state.ServiceCheck{{
			Name: "up", Type: state.CheckScript, Command: "exit", Args: []string{status},
			Interval: time.Second, Timeout: time.Second,
		}}}}
		return job
	}

	migrating := revertingJob("bad", false)
	migrating.TaskGroups[0].Tasks[0].BeforeDeploy = &state.BeforeDeploy{Command: "migrate", Timeout: time.Minute}

	const answered = "version 1 may have acknowledged writes"
	for name, c := range map[string]struct {
		release  *state.Job
		shared   bool
		obstacle string
	}{
		"crashes before it is ready": {release: withCheck("2", map[string]any{"run_for": "3s", "exit_code": 1})},
		"its check fails":            {release: withCheck("2", nil)},
		"another writer":             {release: revertingJob("bad", false), shared: true, obstacle: "another group"},
		"before_deploy":              {release: migrating, obstacle: "that its snapshot lacks"},
	} {
		t.Run(name, func(t *testing.T) {
			withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
				l.deploy(revertingJob("a", false))
				if c.shared {
					l.addIdleWriter("pg")
				}
				l.submit(l.via, c.release)
				l.awaitFailure("db", cmp.Or(c.obstacle, answered))

				time.Sleep(time.Minute)
				if data := l.data("pg", ""); !strings.Contains(data, "+b") {
					t.Errorf("the volume has %q", data)
				}
			})
		})
	}
}

// addIdleWriter registers a job that can write to a volume, but does not run.
func (l *releaseLog) addIdleWriter(volume string) {
	idle := releaseJob("other", "x", volume)
	idle.Type, idle.TaskGroups[0].Update = state.JobTypeBatch, state.UpdateStrategy{}
	idle.TaskGroups[0].Migrate = state.MigrateStrategy{}
	idle.ParameterizedJob = &state.ParameterizedJob{Payload: "optional"}
	l.submit(l.via, idle)
}

// awaitFailure waits until a job's deployment has failed for a reason.
func (l *releaseLog) awaitFailure(id, reason string) {
	l.t.Helper()
	l.Eventually(20*time.Minute, func() error {
		d, _, err := l.via.API.JobDeployment(l.t.Context(), id, api.QueryOptions{})
		if err == nil && (d.Status != state.RolloutFailed || !strings.Contains(d.StatusDescription, reason)) {
			err = fmt.Errorf("the deployment is %+v", d)
		}
		return err
	})
}

// A release answers clients, and is superseded before it is healthy by one that crashes. Its writes must stay.
func TestAutomaticRevertDataRemembersEndedAllocations(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(revertingJob("a", false))
		slow := revertingJob("b", false)
		slow.TaskGroups[0].Update.MinHealthyTime = 30 * time.Second
		l.submit(l.via, slow)
		time.Sleep(10 * time.Second)

		l.deploy(revertingJob("bad", false))
		l.wantData("pg", "", "+a-a+b-b+b")
		if resp, _, err := l.via.API.JobVersions(t.Context(), "db", api.QueryOptions{}); err != nil ||
			!resp.Versions[2].Rollout.Groups[slow.TaskGroups[0].Name].WasReady {
			t.Errorf("version 1 does not remember its writes: %v", err)
		}
	})
}

// The old release is deployed again before the new one has failed, and cannot start on the migrated data.
func TestAutomaticRevertDataAfterAnOvertakenUpdate(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		l.deploy(revertingJob("a", false))
		l.primary("pg").Machine.Launch(func(spec runtime.TaskSpec) (fake.Program, error) {
			data, _ := os.ReadFile(filepath.Join(spec.Volumes[0].Source, "data"))
			if strings.Contains(string(data), "+b") {
				return nil, errors.New("the schema is too new")
			}
			r := &releaseRun{log: l, spec: spec}
			r.write("+")
			return fake.SilentProgram{Program: r}, nil
		})

		hanging := revertingJob("b", false)
		hanging.TaskGroups[0].Update.MinHealthyTime = 2 * time.Minute
		l.submit(l.via, hanging)
		time.Sleep(30 * time.Second)
		l.submit(l.via, revertingJob("a", false))

		kept := l.awaitRestore("pg", state.RestoreDone).Previous
		l.settle("db")
		l.wantData("pg", "", "+a-a+a")
		l.wantData("pg", kept, "+a-a+b-b")
	})
}

func TestAutomaticRevertDataAfterARename(t *testing.T) {
	withReleaseLog(t, 1, func(t *testing.T, l *releaseLog) {
		renamed := revertingJob("bad", false)
		renamed.TaskGroups[0].Name = "renamed"
		l.deploy(revertingJob("a", false))
		l.submit(l.via, renamed)

		kept := l.awaitRestore("pg", state.RestoreDone).Previous
		l.settle("db")
		l.wantData("pg", "", "+a-a+a")
		if data := l.data("pg", kept); strings.Count(data, "+a") != 1 {
			t.Errorf("the old version has run on the newer data: %q", data)
		}
	})
}

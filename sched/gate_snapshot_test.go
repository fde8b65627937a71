package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// snapshotWorld runs the job "db", which writes to the pool volume "data" and lists it in update.snapshot.
type snapshotWorld struct {
	restoreWorld
	edit groupEdit
}

func newSnapshotWorld(t *testing.T, edit groupEdit) snapshotWorld {
	w := snapshotWorld{edit: edit}
	w.restoreWorld = newRestoreWorld(t, w.release("v1"))
	if r := w.db().Rollout; len(r.Snapshots) > 0 {
		t.Fatalf("the first deployment has the snapshots %+v", r.Snapshots)
	}
	w.finishCommand()
	return w
}

func (w snapshotWorld) release(image string) *state.Job {
	j := poolJob(0, "data")
	g := &j.TaskGroups[0]
	g.Tasks[0].Config["image"] = image
	g.Update = state.UpdateStrategy{
		MaxParallel: 1, HealthCheck: state.HealthTaskStates, MinHealthyTime: time.Second, HealthyDeadline: time.Minute,
		ProgressDeadline: 10 * time.Minute, Snapshot: &[]string{"data"},
	}
	if w.edit != nil {
		w.edit(j, g)
	}
	return j
}

func withCommand(_ *state.Job, g *state.TaskGroup) {
	g.Tasks[0].BeforeDeploy = &state.BeforeDeploy{Command: "migrate", Timeout: time.Hour}
}

func (w snapshotWorld) db() *state.Job { return w.snap().Job("default", "db") }

func (w snapshotWorld) deploy(image string) {
	w.register(w.release(image))
	w.settle()
}

func (w snapshotWorld) finishCommand() {
	if a := w.snap().RunningBefore(w.db()); a != nil {
		w.seqs++
		task := state.TaskState{State: state.TaskDead, Events: []state.TaskEvent{{Type: state.TaskEventTerminated}}}
		w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
			NodeID: a.NodeID, Boot: w.snap().Node(a.NodeID).Boot, Seq: w.seqs, Allocs: []state.AllocReport{{
				ID: a.ID, Status: state.ClientComplete, Tasks: map[string]state.TaskState{"main": task},
			}},
		}}})
		w.settle()
	}
}

// record stores the result of the one snapshot that must be due. It fails unless failure is "".
func (w snapshotWorld) record(failure string) {
	w.t.Helper()
	j := w.db()
	due := w.snap().DueSnapshots(j)
	if len(due) != 1 {
		w.t.Fatalf("%d snapshots are due: %+v", len(due), j.Rollout)
	}

	w.now++
	u, v := due[0], w.snap().Volume(due[0].Volume)
	cmd := state.RecordSnapshots{
		Term: w.term, Namespace: "default", JobID: "db", JobVersion: j.Version, Volume: u.Volume, Error: failure,
		Time: w.now,
	}
	if failure == "" {
		cmd.Taken = []state.UpdateSnapshot{{
			Volume: u.Volume, Name: u.Name, ID: fmt.Sprint(w.now), Time: w.now, Generation: v.Pool.Generation,
			PoolID: v.Pool.ID, AfterStop: len(w.snap().PrimaryWriters(v)) == 0,
		}}
	}
	w.must(cmd)
}

func (w snapshotWorld) take(failure string) {
	w.t.Helper()
	w.record(failure)
	w.settle()
}

// update deploys an image and takes its snapshots.
func (w snapshotWorld) update(image string) {
	w.deploy(image)
	for len(w.snap().DueSnapshots(w.db())) > 0 {
		w.take("")
	}
}

// want checks the images of the allocations that should run, including commands, and how many snapshots are due.
func (w snapshotWorld) want(images string, due int) {
	w.t.Helper()
	var got []string
	for a := range w.snap().Allocs() {
		if j := w.snap().JobVersion(a.Namespace, a.JobID, a.JobVersion); a.IsToRun() && j.OneOff != nil {
			got = append(got, "command")
		} else if a.IsToRun() {
			got = append(got, j.Group(a.TaskGroup).Tasks[0].Config["image"].(string))
		}
	}

	slices.Sort(got)
	if strings.Join(got, " ") != images || len(w.snap().DueSnapshots(w.db())) != due {
		w.t.Fatalf("%q run, want %q and %d due snapshots: %+v", got, images, due, w.db().Rollout)
	}
}

func (w snapshotWorld) wantSnapshot(afterStop, used bool) {
	w.t.Helper()
	if u := w.db().Rollout.Snapshots[0]; !u.Taken() || u.AfterStop != afterStop || u.Used != used {
		w.t.Fatalf("the snapshot is %+v", u)
	}
}

func (w snapshotWorld) steer(action string) {
	w.must(state.SteerRollout{Namespace: "default", JobID: "db", JobVersion: w.db().Version, Do: action, Time: w.now})
	w.settle()
}

func TestSnapshotIsTakenBeforeAndAfterTheStop(t *testing.T) {
	for name, edit := range map[string]groupEdit{
		"rolling":   nil,
		"singleton": func(_ *state.Job, g *state.TaskGroup) { g.Singleton = true },
		"recreate":  func(_ *state.Job, g *state.TaskGroup) { g.Update.Recreate = true },
		"ordered":   func(_ *state.Job, g *state.TaskGroup) { g.Ordered = true },
	} {
		t.Run(name, func(t *testing.T) {
			w := newSnapshotWorld(t, edit)
			plan := DryRun(w.snap(), w.release("v2"), w.now)
			if !strings.Contains(plan.Groups[0].Rollout, "snapshot of data") {
				t.Errorf("the plan is %+v", plan.Groups)
			}

			w.deploy("v2")
			w.want("v1", 1)
			w.take("")
			w.want("", 1)
			w.take("")
			w.want("v2", 0)
			w.wantSnapshot(true, true)
		})
	}
}

func TestStalePlanCannotOvertakeASnapshot(t *testing.T) {
	w := newSnapshotWorld(t, nil)
	w.deploy("v2")
	w.take("")
	w.record("")
	cmds, _, _ := Reconcile(w.snap(), NewCursor(Options{}), w.now)

	w.must(state.RecordSnapshots{Term: w.term, Namespace: "default", JobID: "db", JobVersion: 1, Volume: "data",
		Error: "no space", Time: w.now})
	if result := w.must(cmds[0]).(state.PlanResult); result.Placed > 0 || len(result.Dropped) != 1 {
		t.Errorf("the plan's result is %+v", result)
	}
}

func TestSnapshotPrecedesCanaries(t *testing.T) {
	w := newSnapshotWorld(t, func(_ *state.Job, g *state.TaskGroup) { g.Update.Canary = 1 })
	w.deploy("v2")
	w.want("v1", 1)
	w.take("")
	w.want("v1 v2", 0)
	w.steer(state.RolloutPromote)
	w.want("v2", 0)
	w.wantSnapshot(false, true)
}

func TestSnapshotPrecedesTheCommand(t *testing.T) {
	w := newSnapshotWorld(t, withCommand)
	w.deploy("v2")
	w.want("v1", 1)
	w.take("")
	w.want("command v1", 0)
	w.finishCommand()
	w.want("v2", 0) // another snapshot would have the migrated data

	onlyCommand := w.release("v2")
	onlyCommand.TaskGroups[0].Tasks[0].BeforeDeploy.Command = "migrate again"
	w.register(onlyCommand)
	w.settle()
	w.want("v2", 1)
	w.take("")
	w.want("command v2", 0)
}

func TestSnapshotPrecedesOtherGroups(t *testing.T) {
	w := newSnapshotWorld(t, nil)
	next := w.release("v2")
	migrate := w.release("migrate").TaskGroups[0]
	migrate.Name, migrate.Update.Snapshot = "migrate", nil
	next.TaskGroups = append(next.TaskGroups, migrate)
	w.register(next)
	w.settle()
	w.want("v1", 1)

	w.take("")
	w.want("migrate v2", 0)
	w.wantSnapshot(false, true)
}

func TestSnapshotPrecedesTheStartOfAStoppedJob(t *testing.T) {
	w := newSnapshotWorld(t, withCommand)
	w.must(state.StopJob{Namespace: "default", JobID: "db", Time: w.now})
	w.settle()
	w.deploy("v2")
	w.want("", 1)
	w.take("")
	w.want("command", 0)
	w.wantSnapshot(true, true)
}

func TestFailingSnapshotFailsTheDeployment(t *testing.T) {
	for name, attempts := range map[string]int{"first": 0, "after the stop": 1} {
		t.Run(name, func(t *testing.T) {
			w := newSnapshotWorld(t, func(_ *state.Job, g *state.TaskGroup) { g.Update.NoFallback = true })
			w.deploy("v2")
			for range attempts {
				w.take("")
			}
			w.take("the pool is full")
			w.now += int64(9 * time.Minute)
			w.settle()
			w.want("v1", 1)
			reports := func(p state.Problem) bool { return strings.Contains(p.What, `snapshot of volume "data"`) }
			if problems := w.overview().Problems; !slices.ContainsFunc(problems, reports) {
				t.Errorf("the problems are %+v", problems)
			}

			w.now += int64(time.Minute)
			w.settle()
			w.want("v1", 0)
			if r := w.db().Rollout; !r.Failed() || !strings.Contains(r.Description, `"data": the pool is full`) {
				t.Errorf("the deployment is %+v", r)
			}

			w.deploy("v2")
			w.want("v1", 1)
		})
	}
}

func TestSnapshotIsTakenAgainIfTheOldVersionReturns(t *testing.T) {
	w := newSnapshotWorld(t, nil)
	w.deploy("v2")
	w.take("")
	w.record("")
	w.steer(state.RolloutPause)
	w.want("v1", 0)
	w.wantSnapshot(false, false)

	w.steer(state.RolloutResume)
	w.want("", 1)
}

func TestScalingNeitherTakesNorSkipsASnapshot(t *testing.T) {
	w := newSnapshotWorld(t, nil)
	scale := func(image string, count int) {
		j := w.release(image)
		j.TaskGroups[0].Count = count
		w.must(state.RegisterJob{Job: j, Scales: true, Time: w.now})
		w.settle()
	}

	scale("v1", 0)
	scale("v1", 1)
	w.want("v1", 0)

	w.deploy("v2")
	scale("v2", 2)
	w.want("v1 v1", 1)
}

func TestRollbackProceedsWithoutItsSnapshot(t *testing.T) {
	w := newSnapshotWorld(t, nil)
	w.update("v2")
	w.register(w.snap().JobVersion("default", "db", 0))
	w.settle()
	w.want("v2", 1)
	w.take("the pool is full")
	w.want("v1", 0)
	if after := w.snap().SnapshotsAfter(w.db(), 1); len(after) != 1 || after[0].Taken() {
		t.Errorf("the snapshots after v2 are %+v, want one that is missing", after)
	}
}

func TestSnapshotsOutliveTheirVersions(t *testing.T) {
	w := newSnapshotWorld(t, nil)
	w.must(state.TagVersion{Namespace: "default", JobID: "db", Name: "good", JobVersion: 0, Time: w.now})
	w.deploy("never started")
	w.record("")
	for i := range 12 {
		w.update(fmt.Sprint("release ", i))
	}
	w.now += int64(state.UpdateSnapshotAge + time.Hour)
	for _, cmd := range GarbageNow(w.snap(), w.now) {
		w.must(cmd)
	}
	w.update("last")

	after := w.snap().SnapshotsAfter(w.db(), 0)
	if w.snap().JobVersion("default", "db", 2) != nil || len(after) != 1 || after[0].Name != "update-db-2" {
		t.Errorf("the snapshots after the first version are %+v, want that of the pruned version 2", after)
	}
}

func TestSnapshotSettingsAreChecked(t *testing.T) {
	w := newSnapshotWorld(t, nil)
	w.must(state.CreateVolume{Volume: &state.Volume{Name: "dir", Copy: &state.VolumeCopy{NodeID: "a", Dir: "d"}}})
	list := func(names ...string) groupEdit {
		return func(_ *state.Job, g *state.TaskGroup) { g.Update.Snapshot = &names }
	}

	for want, edit := range map[string]groupEdit{
		"drover volume convert dir": list("dir"),
		"no job creates it":         list("typo"),
		"must not be empty":         list(""),
		"at most 64":                list(slices.Repeat([]string{"data"}, 65)...),
		"only valid for service": func(j *state.Job, _ *state.TaskGroup) {
			j.ID, j.Type = "all", state.JobTypeSystem
		},
		"requires deployments": func(_ *state.Job, g *state.TaskGroup) { g.Update.MaxParallel = 0 },
		"has nothing to restore": func(_ *state.Job, g *state.TaskGroup) {
			g.Update.Snapshot, g.Update.RevertData = nil, true
			g.Tasks[0].VolumeMounts, g.Volumes = nil, nil
		},
	} {
		w.edit = edit
		j := w.release("v2")
		err := j.Validate()
		if err == nil {
			err, _ = w.try(state.RegisterJob{Job: j, Time: w.now}).(error)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

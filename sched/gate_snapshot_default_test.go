package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// unlisted removes update.snapshot.
func unlisted(_ *state.Job, g *state.TaskGroup) { g.Update.Snapshot = nil }

func (w snapshotWorld) data() *state.Volume {
	return w.snap().Volume(w.snap().VolumeKey("default", "data", false))
}

func (w snapshotWorld) setPolicy(edit func(*state.VolumePolicy)) {
	policy := w.data().Pool.Policy
	edit(&policy)
	w.must(state.UpdateVolume{Name: w.data().Key(), Policy: &policy, Time: w.now})
}

func (w snapshotWorld) wantStatus(want string) {
	w.t.Helper()
	if r := w.db().Rollout; r.Status != want {
		w.t.Fatalf("the rollout is %+v, want %s", r, want)
	}
}

func TestWrittenVolumeNeedsNoList(t *testing.T) {
	w := newSnapshotWorld(t, unlisted)
	w.deploy("v2")
	w.want("v1", 1)
	w.take("")
	w.want("", 1)
	w.take("")
	w.want("v2", 0)
	w.wantSnapshot(true, true)

	if r, err := snaprestore.Default(w.snap(), w.db()); err != nil || r.Target.Version != 0 {
		t.Errorf("got %+v (%v), want a revert to version 0", r, err)
	}
}

func TestGroupWithoutRolloutWaitsForItsSnapshot(t *testing.T) {
	w := snapshotWorld{edit: func(_ *state.Job, g *state.TaskGroup) { g.Update = state.UpdateStrategy{} }}
	w.restoreWorld = newRestoreWorld(t, w.release("v1"))

	for _, images := range [][2]string{{"v1", "v2"}, {"v2", "v3"}} {
		w.deploy(images[1])
		w.want(images[0], 1)
		w.update(images[1])
		w.want(images[1], 0)
		w.wantSnapshot(true, true)
		w.wantStatus(state.RolloutSuccessful)
	}

	if r, err := snaprestore.Default(w.snap(), w.db()); err != nil || r.Target.Version != 1 {
		t.Errorf("got %+v (%v), want a revert to version 1", r, err)
	}
	if v := w.snap().StableVersion(w.db(), ""); v == nil || v.Version != 1 {
		t.Errorf("the stable version is %+v, want 1", v)
	}
}

func TestUpdateCoversTheVolumesOfDependencies(t *testing.T) {
	for due, dependsOn := range [][]state.Dependency{nil, {{Condition: state.DependsStarted}}} {
		w := newSnapshotWorld(t, unlisted)
		for _, image := range []string{"app1", "app2"} {
			j := w.release("v1")
			app := w.release(image).TaskGroups[0]
			app.Name, app.Volumes, app.Tasks[0].VolumeMounts = "app", nil, nil
			for _, d := range dependsOn {
				d.Group = j.TaskGroups[0].Name
				app.DependsOn = append(app.DependsOn, d)
			}
			j.TaskGroups = append(j.TaskGroups, app)

			w.register(j)
			w.settle()
			if got := len(w.snap().DueSnapshots(w.db())); got != due {
				t.Fatalf("%s depends on %v, and %d snapshots are due", image, dependsOn, got)
			}
			if due > 0 {
				w.take("")
			}
		}
	}
}

func TestTurningUpdateSnapshotsOffReleasesADeployment(t *testing.T) {
	w := newSnapshotWorld(t, unlisted)
	w.deploy("v2")
	w.take("the node is down")
	w.want("v1", 1)

	w.setPolicy(func(p *state.VolumePolicy) { p.NoUpdateSnapshots = true })
	w.settle()
	w.want("v2", 0)
	w.deploy("v3")
	w.want("v3", 0)

	// A later snapshot must not pass for the data of version 0.
	w.setPolicy(func(p *state.VolumePolicy) { p.NoUpdateSnapshots = false })
	w.update("v4")
	first := w.snap().JobVersion("default", "db", 0)
	reverts := []snaprestore.Revert{{Job: w.db(), Target: first, Base: first}}
	if r, err := snaprestore.Plan(w.snap(), reverts); err == nil {
		t.Errorf("got %+v, want an error", r)
	}
}

func TestSmallChangesKeepTheVersionBeforeAMigration(t *testing.T) {
	w := newSnapshotWorld(t, unlisted)
	w.update("v2")
	w.settle()
	w.update("v3")
	w.settle()

	change := func(n int) {
		w.edit = func(j *state.Job, g *state.TaskGroup) {
			unlisted(j, g)
			g.Tasks[0].Env = map[string]string{"LEVEL": fmt.Sprint(n)}
		}
		w.update("v3")
		w.settle()
	}
	for n := range state.MaxRestorePoints + 5 {
		change(n)
	}

	base := w.snap().JobVersion("default", "db", 1)
	if base == nil {
		t.Fatal("the version was pruned")
	}
	r, err := snaprestore.Plan(w.snap(), []snaprestore.Revert{{Job: w.db(), Target: base, Base: base}})
	if err != nil || len(r.Volumes) != 1 || r.Volumes[0].Name != "update-db-2" {
		t.Fatalf("got %+v (%v), want snapshot update-db-2", r, err)
	}

	var versions []uint64
	for _, p := range w.snap().RestorePoints(w.db(), w.snap().Date(w.now)) {
		versions = append(versions, p.Version)
	}
	if len(versions) != state.MaxRestorePoints || !slices.Equal(versions[:2], []uint64{0, 1}) {
		t.Errorf("the restore points are %v", versions)
	}

	expiry := w.snap().Date(w.now) + int64(state.UpdateSnapshotAge+time.Minute)
	if points := w.snap().RestorePoints(w.db(), expiry); len(points) > 0 {
		t.Errorf("%d restore points remain after a week", len(points))
	}
}

func TestHaltedVolumeFailsItsDeployment(t *testing.T) {
	w := newSnapshotWorld(t, unlisted)
	w.deploy("v2")
	w.take("")
	w.record("")
	w.pass()
	w.wantStatus(state.RolloutRunning)

	v := w.data()
	status := v.Pool.Primary().Status
	status.HaltedFor = "update-db-1"
	w.must(state.ReportPoolVolumes{Term: w.term, NodeID: v.NodeID, Time: w.now,
		Reports: []state.PoolReport{{Key: v.Key(), ID: v.Pool.ID, Status: status}}})
	w.converge()

	// Its task has not started, so the restore that ends the halt follows at once.
	j := w.db()
	r := w.snap().JobVersion(j.Namespace, j.ID, 1).Rollout
	if !r.Failed() || !strings.Contains(r.Description, "cannot hold more changes") || !j.AutoReverted() {
		t.Errorf("the rollout is %+v", r)
	}
}

func TestHealthReportsWhatAFullPoolDoesToTheSnapshot(t *testing.T) {
	w := newSnapshotWorld(t, unlisted)
	w.deploy("v2")
	w.take("")
	w.update("v2")
	w.settle()
	taken := w.db().Rollout.Snapshots[0]

	for want, edit := range map[string]func(*state.PoolStatus){
		"the snapshot of the latest update is at risk": func(s *state.PoolStatus) { s.AtRisk = taken.Name },
		"the latest update cannot be undone":           func(s *state.PoolStatus) { s.Reclaimed = []string{taken.ID} },
		"":                                             func(s *state.PoolStatus) { s.Reclaimed = []string{"older"} },
	} {
		v := w.data()
		status := v.Pool.Primary().Status
		status.AtRisk, status.Reclaimed = "", nil
		edit(&status)
		w.must(state.ReportPoolVolumes{Term: w.term, NodeID: v.NodeID, Time: w.now,
			Reports: []state.PoolReport{{Key: v.Key(), ID: v.Pool.ID, Status: status}}})

		var got string
		for _, p := range newVolumePlanner(w.snap(), w.now).Inspect(func(string) bool { return true }).Warnings {
			if strings.Contains(p.Why, taken.Name) {
				got += p.What
			}
		}
		if got != want {
			t.Errorf("got the warning %q, want %q", got, want)
		}
	}
}

func TestRollbackLeavesTheFirstSnapshotNeeded(t *testing.T) {
	w := newSnapshotWorld(t, unlisted)
	w.deploy("v2")
	w.take("")
	want := func(id string, isOpen bool) {
		t.Helper()
		got := snaprestore.Needed(w.snap())[w.data().Key()]
		if !slices.Equal(got, []snaprestore.Need{{ID: id, IsOpen: isOpen}}) {
			t.Fatalf("got %+v, want %s", got, id)
		}
	}
	want(w.db().Rollout.Snapshots[0].ID, true)

	w.update("v2")
	w.settle()
	first := w.db().Rollout.Snapshots[0].ID
	want(first, false)

	w.register(new(*w.snap().JobVersion("default", "db", 0)))
	w.settle()
	w.take("")
	w.take("")
	w.settle()
	w.want("v1", 0)
	want(first, false)
}

func TestOnlyAnEditLowersRetention(t *testing.T) {
	policy := func(replicas, keep int) groupEdit {
		return func(_ *state.Job, g *state.TaskGroup) {
			r := g.Volumes["data"]
			r.Replicas, r.Snapshots = replicas, &[]state.SnapshotSchedule{{Every: time.Hour, Keep: keep}}
			g.Volumes["data"] = r
		}
	}
	w := newSnapshotWorld(t, policy(0, 2))
	want := func(replicas, keep int) {
		t.Helper()
		if p := w.data().Pool.Policy; p.Replicas != replicas || len(p.Snapshots) != 1 || p.Snapshots[0].Keep != keep {
			t.Fatalf("the policy is %+v, want %d replicas and a keep of %d", p, replicas, keep)
		}
	}

	w.edit = policy(1, 100)
	w.update("v2")
	w.register(new(*w.snap().JobVersion("default", "db", 0)))
	want(1, 100)

	w.edit = policy(0, 2)
	w.update("v3")
	want(1, 100)

	w.edit = policy(0, 3)
	w.update("v3")
	want(1, 3)
}

func TestDailyScheduleIsTheDefault(t *testing.T) {
	snap := newSnapshotWorld(t, nil).snap()
	own := []state.SnapshotSchedule{{Every: time.Hour, Keep: 2}}
	for _, c := range []struct {
		policy state.VolumePolicy
		want   []state.SnapshotSchedule
	}{
		{state.VolumePolicy{}, []state.SnapshotSchedule{{Every: 24 * time.Hour, Keep: 7}}},
		{state.VolumePolicy{Snapshots: own}, own},
		{state.VolumePolicy{NoSchedule: true}, nil},
	} {
		if got := snap.Schedules(&c.policy); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v, want %v", c.policy, got, c.want)
		}
	}
}

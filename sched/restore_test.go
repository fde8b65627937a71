package sched

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// restoreWorld simulates the nodes and the leader during restores.
type restoreWorld struct{ *world }

func newRestoreWorld(t *testing.T, j *state.Job) restoreWorld {
	w := restoreWorld{newWorld(t, Options{})}
	w.join("a", "b")
	w.register(j)
	w.settle()
	return w
}

func (w restoreWorld) join(names ...string) {
	for _, name := range names {
		w.node(name, func(n *state.Node) {
			n.Resources.PoolMB, n.Attributes[state.AttrRestic] = 1000, "0.14.0"
			n.Drivers["containerd"] = n.Drivers["fake"]
		})
	}
}

func poolJob(replicas int, names ...string) *state.Job {
	j := job("db")
	g := &j.TaskGroups[0]
	g.Volumes = map[string]state.VolumeRequest{}
	for _, name := range names {
		g.Volumes[name] = state.VolumeRequest{Name: name, Type: "host", Source: name, CapacityMB: 100,
			Replicas: replicas}
		g.Tasks[0].VolumeMounts = append(g.Tasks[0].VolumeMounts,
			state.VolumeMount{Volume: name, Destination: "/" + name})
	}
	return j
}

// settle does everything except copying the data of restores.
func (w restoreWorld) settle() {
	for range 3 {
		w.now += int64(3 * time.Second)
		w.converge()
		w.syncNodes()

		cmds, _ := Volumes(w.snap(), w.now)
		for _, cmd := range append(cmds, Restores(w.snap(), w.now)...) {
			w.must(cmd)
		}
		for v := range w.snap().PoolVolumes() {
			for _, m := range v.Pool.Members {
				w.must(state.ReportPoolVolumes{Term: w.term, NodeID: m.NodeID, Time: w.now,
					Reports: []state.PoolReport{{Key: v.Key(), ID: v.Pool.ID, AsOf: w.snap().Date(w.now),
						Status: state.PoolStatus{Epoch: m.Epoch, Generation: v.Pool.Generation, Ready: true}}}})
			}
		}
	}
}

// restoreCluster backs up all volumes, and continues with the state that `up --restore` makes of that.
func (w restoreWorld) restoreCluster(lostNodes bool) {
	b := &state.Backup{ID: "1"}
	for o := range w.snap().VolumeOwners() {
		for _, id := range append([]string{""}, o.Nodes...) {
			b.Volumes = append(b.Volumes, state.BackupVolume{Key: o.Key, NodeID: id, Snapshot: "s"})
		}
	}

	var file bytes.Buffer
	secured := w.snap().WithKeyring(state.Keyring{})
	next, err := secured.WithRestores(b, state.TrustedNode{NodeID: "leader", Server: true}, lostNodes)
	if err := errors.Join(err, next.Save(&file), w.store.Restore(&file)); err != nil {
		w.t.Fatal(err)
	}
	w.index, w.cur = next.Index(), NewCursor(Options{})
}

func (w restoreWorld) complete(r *state.VolumeRestore) {
	w.must(state.UpdateRestore{Term: w.term, Restore: r.Ref(), Op: state.RestoreComplete,
		Target: w.snap().RestoreTarget(r), Time: w.now})
}

func (w restoreWorld) wantRunning(want int) {
	w.t.Helper()
	w.settle()
	live := slices.DeleteFunc(slices.Collect(w.snap().Allocs()), func(a *state.Alloc) bool { return !w.snap().Live(a) })
	if len(live) != want {
		w.t.Fatalf("%d allocations are running, want %d", len(live), want)
	}
}

func TestRestoreKeepsTheVolumesOfAnAllocationTogether(t *testing.T) {
	w := newRestoreWorld(t, poolJob(1, "data", "wal"))
	w.restoreCluster(true)
	w.node("bare")
	w.wantRunning(0)
	if got := w.snap().VolumeRestores()[0].Problem; !strings.Contains(got, "restic") {
		t.Errorf("the problem is %q", got)
	}

	w.join("x", "y", "z")
	w.wantRunning(0)
	w.status(w.snap().Volume("data").NodeID, state.NodeStatusDown)
	w.settle()
	w.complete(w.snap().VolumeRestores()[0])
	w.wantRunning(0)
	if got := w.snap().Volume("wal").Pool.Replicas(); len(got) > 0 {
		t.Errorf("the empty volume has replicas: %+v", got)
	}

	w.complete(w.snap().VolumeRestores()[1])
	w.wantRunning(1)
}

func TestSurvivingReplicaWinsOverTheBackup(t *testing.T) {
	w := newRestoreWorld(t, poolJob(1, "data"))
	before := w.snap().Volume("data").Pool
	w.restoreCluster(false)
	w.join("x")
	w.settle()

	w.rejoin(before.Replicas()[0].NodeID)
	w.must(state.RemoveLostNodes{Time: w.now})
	w.wantRunning(0)
	w.must(state.FailoverVolume{Name: "data", Time: w.now})
	w.wantRunning(1)
	if got := w.snap().Volume("data").Pool.ID; got != before.ID {
		t.Errorf("the volume was replaced by %s", got)
	}
}

func TestRestoredNamedVolumesKeepTheirIndexes(t *testing.T) {
	for _, source := range []string{"data", "data-${NOMAD_ALLOC_INDEX}"} {
		j := job("db")
		g := &j.TaskGroups[0]
		g.Count, g.Tasks[0].Resources.MemoryMB, g.Tasks[0].Driver = 2, 3000, "containerd"
		g.Tasks[0].Config["volumes"] = []any{source + ":/data"}

		w, slotOn := newRestoreWorld(t, j), map[string]string{}
		for a := range w.snap().Allocs() {
			n := *w.snap().Node(a.NodeID)
			n.NamedVolumes, slotOn[n.ID] = w.snap().VolumeKeysOn(j, g, a.Index, &n), a.Name
			w.must(state.RegisterNode{Node: &n, Time: w.now})
		}

		w.restoreCluster(true)
		w.join("x")
		w.wantRunning(0)
		w.join("y")
		w.wantRunning(0)
		w.join("c", "d", "z")

		for i, r := range w.snap().VolumeRestores() {
			w.complete(r)
			w.wantRunning(i + 1)
			if a := w.latest(slotOn[r.Origin]); a.NodeID != r.NodeID {
				t.Errorf("%s: %s runs on %s, but its data is on %s", source, a.Name, a.NodeID, r.NodeID)
			}
		}
	}
}

func TestCanceledRestoreLeavesJobsWaiting(t *testing.T) {
	w := newRestoreWorld(t, poolJob(0, "data"))
	w.restoreCluster(true)
	w.join("x")
	w.settle()
	for _, cmd := range []state.Command{state.ResumeVolume{Key: "data"}, state.DeleteVolume{Name: "data"}} {
		if err, _ := w.try(cmd).(error); !errors.Is(err, state.ErrConflict) {
			t.Errorf("%T during a restore: got %v", cmd, err)
		}
	}

	r := w.snap().VolumeRestores()[0]
	w.must(state.CancelRestore{Key: "data"})
	w.complete(r)
	w.wantRunning(0)
	w.must(state.ResumeVolume{Key: "data"})
	w.wantRunning(1)
}

func TestReplicaIsUnusableUntilItHasTheRestoredData(t *testing.T) {
	j := poolJob(1, "data")
	w := newRestoreWorld(t, j)
	w.must(state.ChangeBackups{Term: w.term, Add: &state.Backup{ID: "1"}})
	start := state.StartRestore{Namespace: "default", Name: "data", Backup: "1"}
	if err, _ := w.try(start).(error); !errors.Is(err, state.ErrConflict) {
		t.Errorf("restore a volume that is in use: got %v", err)
	}

	j.TaskGroups[0].Count = 0
	w.register(j)
	w.settle()
	w.must(start)
	w.complete(w.snap().VolumeRestores()[0])
	if got := w.snap().FailoverTarget(w.snap().Volume("data")); got != "" {
		t.Errorf("the volume could fail over to its former contents on %s", got)
	}

	w.settle()
	if w.snap().FailoverTarget(w.snap().Volume("data")) == "" {
		t.Error("the replica stays unusable")
	}
}

// restoreDirectories starts restores of 60 MiB each in a cluster whose nodes have some free bytes.
func restoreDirectories(t *testing.T, free map[string]string, names ...string) restoreWorld {
	w := restoreWorld{newWorld(t, Options{})}
	for name, bytes := range free {
		w.node(name, func(n *state.Node) {
			n.Attributes[state.AttrRestic], n.Attributes["unique.storage.bytesfree"] = "0.14.0", bytes
		})
	}

	w.must(state.ChangeBackups{Term: w.term, Add: &state.Backup{ID: "1"}})
	for _, name := range names {
		w.must(state.StartRestore{Namespace: "default", Name: name, Backup: "1",
			From: state.BackupVolume{Bytes: 6000 << 20, Allocated: 60 << 20}})
	}
	w.settle()
	return w
}

func TestRestoresShareTheFreeDiskSpace(t *testing.T) {
	w := restoreDirectories(t, map[string]string{"a": "104857600"}, "first", "second")
	if got := w.snap().VolumeRestores()[1].Problem; !strings.Contains(got, "requires 60 MiB, 40 free") {
		t.Errorf("the problem is %q", got)
	}
}

func TestFailingRestoreTriesEachNodeOnce(t *testing.T) {
	w := restoreDirectories(t, map[string]string{"a": "104857600", "b": "0", "c": "104857600"}, "data")

	var got []string
	for range 3 {
		r := w.snap().VolumeRestores()[0]
		got = append(got, w.snap().Node(w.snap().RestoreTarget(r).NodeID).Name)
		w.must(state.UpdateRestore{Term: w.term, Restore: r.Ref(), Op: state.RestoreReport, Failing: true})
		w.settle()
	}
	if want := []string{"a", "c", "c"}; !slices.Equal(got, want) {
		t.Errorf("it was tried on %q, want %q", got, want)
	}
}

func TestDeletionDoesNotWaitForANewerImage(t *testing.T) {
	for _, reportedFirst := range []bool{true, false} {
		w := restoreWorld{newWorld(t, Options{})}
		w.join("a")
		w.must(state.AdoptVolume{Namespace: "default", Name: "data", NodeID: "a", ID: "image", Generation: 1,
			Live: true, CapacityMB: 100})
		if !reportedFirst {
			w.must(state.DeleteVolume{Name: "data"})
		}

		status := state.PoolStatus{Epoch: w.snap().Volume("data").Pool.Members[0].Epoch, Generation: 2, Conflict: true}
		w.must(state.ReportPoolVolumes{Term: w.term, NodeID: "a",
			Reports: []state.PoolReport{{Key: "data", ID: "image", Status: status}}})
		if reportedFirst {
			if err, _ := w.try(state.DeleteVolume{Name: "data"}).(error); !errors.Is(err, state.ErrConflict) {
				t.Errorf("delete without force: got %v", err)
			}
			w.must(state.DeleteVolume{Name: "data", Force: true})
		}

		if v := w.snap().Volume("data"); v != nil {
			t.Errorf("the deletion waits for %+v", v.Pool.Members)
		}
	}
}

func TestFailingPoolRestoreMovesToAnotherNode(t *testing.T) {
	w := newRestoreWorld(t, poolJob(1, "data", "wal"))
	w.restoreCluster(true)
	w.join("x", "y")
	w.wantRunning(0)

	first := w.snap().Volume("data").NodeID
	w.must(state.UpdateRestore{Term: w.term, Restore: w.snap().VolumeRestores()[0].Ref(), Op: state.RestoreReport,
		Failing: true})
	w.wantRunning(0)
	for _, r := range w.snap().VolumeRestores() {
		v := w.snap().Volume(r.Key)
		if m := v.Pool.Member(first); m == nil || m.Role != state.PoolRemoved || v.Pool.ID != r.PoolID {
			t.Fatalf("%s does not delete its image of %s: %+v", first, r.Key, v.Pool)
		}
		w.complete(r)
	}
	w.wantRunning(1)
}

func TestReturnedNamedVolumeIsReported(t *testing.T) {
	w := restoreWorld{newWorld(t, Options{})}
	w.node("a", func(n *state.Node) { n.NamedVolumes = []string{"data"} })
	returned := *w.snap().Node("a")
	w.restoreCluster(true)
	w.join("x")
	w.settle()
	w.complete(w.snap().VolumeRestores()[0])

	w.must(state.Invite{Invitation: state.Invitation{ID: "i", SecretHash: "h", Uses: -1, TTL: time.Hour}, Time: w.now})
	w.must(state.Enrol{Invitation: "i", SecretHash: "h", NodeID: "a", Key: "k", Role: state.RoleWorker, Time: w.now})
	returned.NamedVolumes = []string{"data"}
	w.must(state.RegisterNode{Node: &returned, Time: w.now})
	got := newVolumePlanner(w.snap(), w.now).Inspect(func(string) bool { return true }).Problems
	if len(got) != 1 || got[0].Suggestions[0].Command != "drover volume create --node a data" {
		t.Errorf("the problems are %+v", got)
	}
}

func TestNamedVolumeOnANewNodeIsReported(t *testing.T) {
	w := restoreWorld{newWorld(t, Options{})}
	withData := func(n *state.Node) { n.NamedVolumes = []string{"data"} }
	w.node("a", withData)
	w.restoreCluster(true)
	w.join("x")
	w.settle()
	w.complete(w.snap().VolumeRestores()[0])

	w.node("b", withData)
	got := newVolumePlanner(w.snap(), w.now).Inspect(func(string) bool { return true }).Problems
	if len(got) != 1 || !strings.Contains(got[0].Why, "Node b may have newer data") {
		t.Errorf("the problems are %+v", got)
	}

	w.must(state.NoteUnlistedCopy{Term: w.snap().LeadTerm(), Key: "data", NodeID: "b", Path: "/dir", Time: w.now})
	got = newVolumePlanner(w.snap(), w.now).Inspect(func(string) bool { return true }).Problems
	if len(got) != 2 || got[1].Suggestions[0].Command != "drover volume adopt --node b data" {
		t.Errorf("with a directory, the problems are %+v", got)
	}
}

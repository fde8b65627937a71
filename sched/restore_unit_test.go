package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func (w restoreWorld) restoreUnit(names ...string) {
	var start state.StartRestores
	for _, name := range names {
		start.Restores = append(start.Restores, state.StartRestore{Namespace: "default", Name: name, Backup: "1"})
	}
	w.must(state.ChangeBackups{Term: w.term, Add: &state.Backup{ID: "1"}})
	w.must(start)
}

func (w restoreWorld) wantAdvice(want string) {
	w.t.Helper()
	got := newVolumePlanner(w.snap(), w.now).Inspect(func(string) bool { return true }).Problems
	if len(got) != 1 || got[0].Suggestions[0].Command != want {
		w.t.Errorf("the problems are %+v, want the advice %q", got, want)
	}
}

func TestJobWaitsForAHalfRestoredUnit(t *testing.T) {
	j := poolJob(0, "data", "wal")
	w := newRestoreWorld(t, j)
	j.TaskGroups[0].Count = 0
	w.register(j)
	w.settle()

	w.restoreUnit("data", "wal")
	w.register(poolJob(0, "data", "wal"))
	w.complete(w.snap().VolumeRestores()[0])
	w.wantRunning(0)
	w.must(state.CancelRestore{Key: "data"})
	w.wantRunning(0)
	w.wantAdvice("drover backup restore --volume wal --at 1")

	w.must(state.ResumeVolume{Key: "wal"})
	w.wantRunning(1)
}

func TestUnitWithoutAJobIsRestoredOnOneNode(t *testing.T) {
	w := restoreWorld{newWorld(t, Options{})}
	w.join("a", "b")
	w.must(state.CreateVolume{Volume: &state.Volume{Name: "data", Copy: &state.VolumeCopy{NodeID: "b", Dir: "d"}}})
	w.restoreUnit("data", "index", "wal")
	w.settle()

	for _, r := range w.snap().VolumeRestores() {
		if got := w.snap().RestoreTarget(r).NodeID; got != "b" {
			t.Errorf("%s is restored on %q, want b", r.Key, got)
		}
	}
}

func TestRestoreOfUnknownSizeTriesTheLargestNode(t *testing.T) {
	w := restoreDirectories(t, map[string]string{"a": "10485760", "b": "104857600"})
	w.must(state.StartRestore{Namespace: "default", Name: "links", Backup: "1",
		From: state.BackupVolume{Bytes: 1 << 30}})
	w.settle()
	if got := w.snap().RestoreTarget(w.snap().VolumeRestores()[0]).NodeID; got != "b" {
		t.Errorf("it is restored on %q, want b", got)
	}
}

func TestLostNamedVolumeNamesItsBackup(t *testing.T) {
	j := job("db")
	task := &j.TaskGroups[0].Tasks[0]
	task.Driver, task.Config["volumes"] = "containerd", []any{"data:/data"}
	w := newRestoreWorld(t, j)

	saved := state.BackupVolume{Key: "data", Namespace: "default", Name: "data", Snapshot: "s"}
	for a := range w.snap().Allocs() {
		n := *w.snap().Node(a.NodeID)
		n.NamedVolumes, saved.NodeID = []string{"data"}, n.ID
		w.must(state.RegisterNode{Node: &n, Time: w.now})
	}
	w.must(state.ChangeBackups{Term: w.term, Add: &state.Backup{ID: "1", Volumes: []state.BackupVolume{saved}}})
	w.must(state.RemoveNode{NodeID: saved.NodeID, Time: w.now})
	w.wantRunning(0)
	w.wantAdvice("drover backup restore --volume data --at 1")

	w.must(state.StartRestore{Namespace: "default", Name: "data", Backup: "1", From: saved})
	w.settle()
	w.complete(w.snap().VolumeRestores()[0])
	w.wantRunning(1)
}

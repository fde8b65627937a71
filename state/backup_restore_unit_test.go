package state_test

import (
	"strings"
	"testing"
	"time"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func savedVolume(name string) state.BackupVolume {
	return state.BackupVolume{Key: name, Namespace: state.NamespaceDefault, Name: name, NodeID: "a", Snapshot: name,
		Unit: "u"}
}

func startRestore(name string) state.StartRestore {
	return state.StartRestore{Namespace: state.NamespaceDefault, Name: name, Backup: "1", From: savedVolume(name)}
}

func backedUp(c *st.Cluster) {
	c.Add(&state.Backup{ID: "1", Volumes: []state.BackupVolume{savedVolume("data"), savedVolume("wal")}})
}

// dockerVolume makes data a named volume that the task's config mounts.
func dockerVolume(c *st.Cluster) {
	namedVolume(c)
	g := &c.Job.TaskGroups[0]
	g.Volumes, g.Tasks[0].VolumeMounts = nil, nil
	g.Tasks[0].Config = map[string]any{"volumes": []any{"data:/data"}}
}

func applied(t *testing.T, s *state.Snapshot, cmd state.Command) *state.Snapshot {
	t.Helper()
	next, result := s.With(s.Index()+1, st.Term, cmd)
	if err, failed := result.(error); failed {
		t.Fatal(err)
	}
	return next
}

func TestVolumeUnits(t *testing.T) {
	unit := func(c *st.Cluster) string {
		s := c.Snapshot()
		return strings.Join(s.VolumeUnits("a", s.BacksUp)["wal"], " ")
	}
	logs := func(c *st.Cluster) { c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"volumes": []any{"logs:/l"}} }

	st.Check(t, st.SecondVolume(nil), unit, st.Cases[string]{
		"data wal": {
			"pool": nil, "directory": directory,
			"stopped and collected": func(c *st.Cluster) { c.Job.Stop = true; c.Delete(c.Alloc) },
			"deleted":               func(c *st.Cluster) { c.Delete(c.Volume) },
			"named on another node": st.All(logs, func(c *st.Cluster) { c.Volume.NodeID = "b" }),
		},
		"data logs wal": {"named": logs, "shared": func(c *st.Cluster) { c.AddJob("web", "data", "logs") }},
		"wal": {
			"read-only": st.ReadOnly, "share": share, "excluded": func(c *st.Cluster) { c.Volume.NoBackup = true },
		},
	})
}

func TestUnitIsRestoredWholeOrNotAtAll(t *testing.T) {
	start := state.StartRestores{Restores: []state.StartRestore{startRestore("wal"), startRestore("data")}}
	base := st.All(st.SecondVolume(nil), st.Exited, backedUp)
	st.Check(t, base, changes(start), st.Cases[bool]{
		true: {"idle": nil},
		false: {
			"one is missing": st.ImageMissing,
			"one is in use":  func(c *st.Cluster) { c.AddAlloc(c.AddJob("web", "data"), "a") },
			"level 5":        func(c *st.Cluster) { c.Level = 5 },
		},
	})

	s := applied(t, st.New(t, base).After(start), state.CancelRestore{Key: "data"})
	trouble := s.VolumeTrouble(s.Node("a"), state.JobKey{Namespace: "default"}, "", 0,
		&state.VolumeRequest{Source: "wal"})
	if s.AwaitsRestore("wal") || trouble == nil || !s.AwaitsDataOn("wal", "a") {
		t.Error("the other volume is still being restored, or may be used or backed up")
	}
}

func TestCancelDeletesOnlyAnUnusedCopy(t *testing.T) {
	deleted := func(c *st.Cluster) bool {
		s := c.After(startRestore("copy"))
		refs := []state.RestoreRef{s.VolumeRestores()[0].Ref()}
		s = applied(c.T, s, state.PlaceRestores{Term: st.Term, NodeID: "a", Restores: refs})
		s = applied(c.T, s, state.CancelRestore{Key: "copy"})
		return s.Volume("copy").Deleted && !s.AwaitsData("copy")
	}
	st.Check(t, backedUp, deleted, st.Cases[bool]{
		true: {"unused": nil},
		false: {
			"mounted": func(c *st.Cluster) { c.AddJob("web", "copy") },
			"level 5": func(c *st.Cluster) { c.Level = 5 },
		},
	})

	c := st.New(t, st.Restored, st.Row(&state.VolumeRestore{Key: "old", New: true, Empty: true}))
	c.AddVolume("old")
	if c.After(state.CancelRestore{Key: "old"}).Volume("old").Deleted {
		t.Error("a restored state has deleted a volume that may have data")
	}
}

func TestRecoveryCommand(t *testing.T) {
	const restore = "drover backup restore --volume data --at 1"
	repeated := savedVolume("data")
	repeated.Error = "down"
	base := st.All(backedUp, st.Row(&state.Backup{ID: "2", Volumes: []state.BackupVolume{repeated}}))

	st.Check(t, base, func(c *st.Cluster) string { return c.Snapshot().RecoveryCommand("data", "a") }, st.Cases[string]{
		"": {"available": directory, "replica": st.Removed("a")},
		restore: {
			"pool":      st.All(st.Removed("a"), st.Removed("b")),
			"directory": st.All(directory, st.Removed("a")),
			"named":     st.All(namedVolume, st.Removed("a")),
		},
		"drover node remove a && " + restore:              {"down": st.All(directory, st.Down("a"))},
		"drover volume delete --force data && " + restore: {"missing": st.All(directory, directoryMissing)},
	})
}

func TestAwaitsNamedVolume(t *testing.T) {
	awaits := func(c *st.Cluster) bool { return c.Snapshot().AwaitsNamedVolume("data", "a") }
	st.Check(t, st.All(dockerVolume, st.Removed("a")), awaits, st.Cases[bool]{
		true: {"removed": nil, "stopped": func(c *st.Cluster) { c.Job.Stop = true }},
		false: {
			"ready":       st.Ready("a"),
			"purged":      func(c *st.Cluster) { c.Delete(c.Job) },
			"system job":  func(c *st.Cluster) { c.Job.Type = state.JobTypeSystem },
			"scaled down": func(c *st.Cluster) { c.Alloc.Index = 1 },
			"restored": st.Row(&state.VolumeRestore{Key: "data", Origin: "a", NodeID: "b",
				Ended: 1, ModifyIndex: 9}),
		},
	})
}

func TestClusterRestoreTakesAUnitFromOneBackup(t *testing.T) {
	partial := &state.Backup{ID: "2"}
	base := st.All(st.SecondVolume(nil), directory, func(*st.Cluster) {
		partial.Volumes = []state.BackupVolume{ // without Unit, as before level 6
			{Key: "data", NodeID: "a", Snapshot: "old", Error: "unreadable"},
			{Key: "wal", NodeID: "a", Snapshot: "new", Time: 2},
		}
	})
	restore := func(c *st.Cluster) (outcome string) {
		s, err := c.Snapshot().WithRestores(partial, state.TrustedNode{NodeID: "new"}, false)
		if err != nil {
			return err.Error()
		}
		for _, r := range s.VolumeRestores() {
			s = applied(c.T, s, state.UpdateRestore{Term: st.Term, Restore: r.Ref(), Op: state.RestoreComplete,
				Target: s.RestoreTarget(r)})
			outcome += r.Backup + " "
		}
		if s.AwaitsDataOn("data", "a") && s.Level() > 5 {
			return outcome + "waits"
		}
		return outcome + "starts"
	}

	level5 := func(c *st.Cluster) { c.Level = 5 }
	purged := func(c *st.Cluster) {
		c.Delete(c.Job)
		partial.Volumes[0].Unit, partial.Volumes[1].Unit = "u", "u"
	}
	unfinished := func(backup, snapshot string) st.Change {
		from := state.BackupVolume{Snapshot: snapshot}
		return st.Row(&state.VolumeRestore{Key: "data", Backup: backup, From: from, Empty: true})
	}
	movedAndUnsaved := st.All(dockerVolume, func(c *st.Cluster) {
		c.Job.TaskGroups[0].Tasks[0].Config["volumes"] = []any{"data:/data", "wal:/wal"}
		c.Add(&state.VolumeRestore{Key: "data", Origin: "b", NodeID: "a", Backup: "0", Ended: 1, Complete: true,
			From: state.BackupVolume{Key: "data", NodeID: "b", Snapshot: "old"}})
		partial.Volumes[0].Snapshot = ""
	})

	st.Check(t, base, restore, st.Cases[string]{
		"1 1 starts": {
			"earlier backup": backedUp, "earlier backup at level 5": st.All(backedUp, level5),
			"purged job": st.All(backedUp, purged), "being restored": st.All(backedUp, unfinished("1", "data")),
		},
		"2 2 waits":   {"no earlier backup": nil, "no earlier backup at level 5": level5},
		"0 2 waits":   {"being restored from another backup": st.All(backedUp, unfinished("0", "oldest"))},
		"2 0 2 waits": {"not saved since its restore": movedAndUnsaved},
		"2 2 starts":  {"no unit": st.ReadOnly},
	})
}

func TestBackupDoesNotMatchASurvivor(t *testing.T) {
	standby := func(key string) st.Change { return st.Row(&state.VolumeRestore{Key: key, Standby: true}) }
	unmatched := func(c *st.Cluster) bool {
		s := c.Snapshot()
		refs := []state.RestoreRef{s.VolumeRestores()[0].Ref()}
		return applied(c.T, s, state.PlaceRestores{Term: st.Term, NodeID: "c", Restores: refs}).
			VolumeRestores()[0].Unmatched
	}

	st.Check(t, st.All(st.SecondVolume(nil), directory, st.Removed("a"), standby("data")), unmatched, st.Cases[bool]{
		true: {"replica": standby("wal"), "its restore was dropped": nil},
		false: {
			"no survivor": st.All(standby("wal"), st.Removed("b")), "no unit": st.ReadOnly,
			"level 5": func(c *st.Cluster) { c.Level = 5 },
		},
	})
}

func TestCompletedUnitCoversOnlyAPromptRequest(t *testing.T) {
	c := st.New(t, st.SecondVolume(nil), st.Exited, backedUp)
	s := c.After(state.StartRestores{Restores: []state.StartRestore{startRestore("data"), startRestore("wal")}})
	for _, r := range s.VolumeRestores() {
		s = applied(t, s, state.UpdateRestore{Term: st.Term, Restore: r.Ref(), Op: state.RestoreComplete,
			Target: s.RestoreTarget(r)})
	}

	data, wal := s.VolumeRestores()[0], s.VolumeRestores()[1]
	for name, ok := range map[string]bool{
		"the other volume":  s.CoversRequest(wal, c.Now),
		"the same volume":   !s.CoversRequest(data, c.Now),
		"later":             !s.CoversRequest(wal, c.Now+int64(time.Hour)),
		"after an import":   !applied(t, s, state.NoteReplacement{Replaced: "data"}).CoversRequest(wal, c.Now),
		"a job has changed": !applied(t, s, state.StopJob{Namespace: "default", JobID: "db"}).CoversRequest(wal, c.Now),
	} {
		if !ok {
			t.Errorf("%s: wrong result", name)
		}
	}
}

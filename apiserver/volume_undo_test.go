package apiserver

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// modelUnit has the contents of the volumes data and wal, and of their snapshots.
type modelUnit struct {
	snap      *state.Snapshot
	contents  map[string]string
	snapshots map[[2]string]string // by volume and name
}

func newModelUnit(t *testing.T) modelUnit {
	return modelUnit{
		snap:     st.New(t, st.SecondVolume(nil), st.Exited).Snapshot(),
		contents: map[string]string{"data": "today", "wal": "today"},
		snapshots: map[[2]string]string{
			{"data", "monday"}: "monday", {"wal", "monday"}: "monday",
			{"data", "before-restore-1"}: "may", {"wal", "before-restore-2"}: "june",
		},
	}
}

func (u modelUnit) restored(key, name string) (_ modelUnit, previous string) {
	lacks := func(other string) bool { return u.snapshots[[2]string{other, name}] == "" }
	v := u.snap.Volume(key)
	plan := planReplacement(u.snap, unitToRestore(u.snap, v, name), v, name, 0, lacks)
	previous = cmp.Or(plan.during[key].KeepAs, u.snap.VolumeOwner(key).Pending.KeepAs)

	u.contents, u.snapshots = maps.Clone(u.contents), maps.Clone(u.snapshots)
	u.snapshots[[2]string{key, previous}] = u.contents[key]
	u.contents[key] = u.snapshots[[2]string{key, name}]
	for _, pending := range []map[string]state.PendingRestore{plan.during, plan.after} {
		u.snap, _ = u.snap.With(u.snap.Index()+1, st.Term, state.NoteReplacement{Pending: pending})
	}
	return u, previous
}

func (u modelUnit) waits() bool {
	return u.snap.AwaitsDataOn("data", "a") || u.snap.AwaitsDataOn("wal", "a")
}

func TestNoOrderOfSnapshotRestoresMixesAUnit(t *testing.T) {
	var explore func(u modelUnit, steps [][2]string)
	explore = func(u modelUnit, steps [][2]string) {
		if !u.waits() && u.contents["data"] != u.contents["wal"] {
			t.Fatalf("after %v, the job starts on %v", steps, u.contents)
		}
		for key := range u.contents {
			o := u.snap.VolumeOwner(key)
			name := strings.TrimPrefix(o.PendingCommand(), "drover volume restore "+key+" ")
			if o.Pending.Snapshot != "" && u.snapshots[[2]string{key, name}] == "" {
				t.Fatalf("after %v, %q would fail", steps, o.PendingCommand())
			}
		}

		if len(steps) < 4 {
			for s := range u.snapshots {
				next, _ := u.restored(s[0], s[1])
				explore(next, append(steps, s))
			}
		}
	}
	explore(newModelUnit(t), nil)
}

func TestUndoReleasesTheJob(t *testing.T) {
	for _, keys := range [][]string{{"data"}, {"data", "wal"}} {
		u, previous := newModelUnit(t), map[string]string{}
		for _, key := range keys {
			u, previous[key] = u.restored(key, "monday")
		}
		for _, key := range keys {
			u, _ = u.restored(key, previous[key])
		}

		if u.waits() {
			t.Errorf("%v: the job waits with %v", keys, u.contents)
		}
	}
}

func TestUndoOfABackupRestoreHoldsVolumesWithoutSnapshots(t *testing.T) {
	from := api.VolumeSnapshot{Name: state.UndoNameForBackup(1, 1)}
	held := func(c *st.Cluster) (keys string) {
		snap := c.Snapshot()
		lacks := func(key string) bool { return new(call).lacksSnapshot(snap, key, from) }
		v := snap.Volume("wal")
		plan := planReplacement(snap, unitToRestore(snap, v, from.Name), v, from.Name, 0, lacks)
		if plan.check(snap, v) != nil {
			return "refused"
		}

		maps.Copy(plan.during, plan.after)
		for o := range c.After(state.NoteReplacement{Pending: plan.during}).VolumeOwners() {
			if o.Pending.Unmatched {
				keys = strings.TrimSpace(keys + o.Key + " " + o.Pending.Origin)
			}
		}
		return keys
	}
	directory := func(c *st.Cluster) { c.Volume.Pool, c.Volume.Dir = nil, "data-1" }
	named := func(p state.PendingRestore) st.Change {
		return st.All(st.ReadOnly, func(c *st.Cluster) {
			c.Add(&state.VolumeOwner{Key: "logs", Name: "logs", Nodes: []string{"a"}, Pending: p})
			c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"volumes": []any{"logs:/logs"}}
		})
	}
	canceled := st.Row(&state.VolumeOwner{Key: "data", Name: "data",
		Pending: state.PendingRestore{Backup: "1", KeepAs: from.Name}})
	foreign := st.Row(&state.VolumeOwner{Key: "data", Name: "data", Namespace: "team", SharedWith: []string{"default"}})

	st.Check(t, st.All(st.SecondVolume(nil), st.Exited, directory), held, st.Cases[string]{
		"data":    {"directory": nil, "canceled restore": canceled},
		"logs a":  {"named": named(state.PendingRestore{})},
		"refused": {"in use": st.Running, "pending elsewhere": named(state.PendingRestore{Backup: "1", Origin: "b"})},
		"wal":     {"another namespace": foreign},
		"":        {"not backed up": func(c *st.Cluster) { c.Volume.NoBackup = true }},
	})
}

func TestOnlyUndoSnapshotsMatchAcrossTime(t *testing.T) {
	for name, want := range map[string]bool{"monday": false, state.UndoNameForSnapshot(1, 1): true} {
		later := api.VolumeSnapshot{Name: name, Time: int64(time.Hour)}
		if got := snapshotsMatch(api.VolumeSnapshot{Name: name}, later); got != want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestConcurrentSnapshotRestores(t *testing.T) {
	runCluster(t, func(t *testing.T, h *testCluster) {
		h.poolUnit()
		restore := func(snapshots ...string) (previous []string, waits bool) {
			previous = make([]string, 2)
			var wg sync.WaitGroup
			for i, key := range []string{"data", "wal"} {
				client, req := h.client("s1"), api.VolumeSnapshotRequest{Name: snapshots[i]}
				wg.Go(func() {
					if res, err := client.RestoreVolume(t.Context(), key, req, api.WriteOptions{}); err != nil {
						t.Error(err)
					} else {
						previous[i] = res.Previous
					}
				})
			}
			wg.Wait()

			snap := h.current()
			return slices.Compact(previous), snap.AwaitsDataOn("data", "c1") || snap.AwaitsDataOn("wal", "c1")
		}

		if names, waits := restore("monday", "monday"); waits || len(names) != 1 ||
			!state.IsCompleteUndoName(names[0]) {
			t.Errorf("one snapshot: the previous contents are in %q, and the job waits: %t", names, waits)
		}
		if _, waits := restore("monday", "friday"); !waits {
			t.Error("the job starts on two snapshots")
		}
	})
}

func TestRestoreWarning(t *testing.T) {
	const keeps = "volume data of the same allocation keeps its contents"
	pending := func(key string) st.Change {
		return st.Row(&state.VolumeOwner{Key: key, Name: key, Pending: state.PendingRestore{Snapshot: "s"}})
	}
	warning := func(snapshot string) func(*st.Cluster) string {
		return func(c *st.Cluster) string {
			snap := c.Snapshot()
			return restoreWarning(snap, snap.Volume("wal"), snapshot)
		}
	}
	waits := func(key string) string {
		return "volume " + key + " may not match the others of its allocation, so its jobs wait for " +
			"`drover volume restore " + key + " s`"
	}

	st.Check(t, st.SecondVolume(nil), warning("s"), st.Cases[string]{
		"":            {"complete": nil},
		waits("data"): {"incomplete": pending("data")},
		keeps:         {"directory": func(c *st.Cluster) { c.Volume.Pool = nil }},
	})
	st.Check(t, st.SecondVolume(nil), warning("before-import-1"), st.Cases[string]{
		keeps: {"undo of an import": nil}, waits("wal"): {"not while it waits": pending("wal")},
	})
}

package backupleader

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// A script that restores each volume in turn may restore their unit twice, and print an undo command from each time.
func TestUndoSnapshotsMatchOnlyWithinOneRestore(t *testing.T) {
	snap := st.New(t, st.SecondVolume(nil), st.Exited, st.Row(&state.Backup{ID: "1"})).Snapshot()
	apply := func(cmd state.Command) { snap, _ = snap.With(snap.Index()+1, st.Term, cmd) }
	restore := func(completed int) (names []string) {
		apply(state.StartRestores{Restores: []state.StartRestore{
			{Namespace: "default", Name: "data", Backup: "1"}, {Namespace: "default", Name: "wal", Backup: "1"},
		}})
		for i, r := range snap.VolumeRestores() {
			names = append(names, restoreRequest(snap, r).Volume.KeepAs)
			if i < completed {
				apply(state.UpdateRestore{Term: st.Term, Restore: r.Ref(), Op: state.RestoreComplete,
					Target: snap.RestoreTarget(r)})
			}
		}
		apply(state.CancelRestore{Key: "wal"})
		return names
	}

	first, canceled, last := restore(2), restore(1), restore(2)
	if !state.IsUndoNameForBackup(first[0]) || first[0] != first[1] || first[0] == canceled[1] {
		t.Errorf("two restores keep %q and %q", first, canceled)
	}
	if last[1] != canceled[0] || last[1] == last[0] {
		t.Errorf("a restore that replaced only data keeps %q, and the next %q", canceled, last)
	}
}

func TestRepeatedEntryHasItsCurrentUnit(t *testing.T) {
	h := history{"r": {Repository: "r", Snapshot: "old"}}
	if got := h.fallback(state.BackupVolume{Repository: "r", Unit: "u"}, "down"); got.Unit != "u" {
		t.Errorf("got %+v", got)
	}
}

func TestPassiveClusterHasNoSecondWarning(t *testing.T) {
	warnings := func(c *st.Cluster) int {
		return len(Warnings(c.Snapshot(), func(string) bool { return true }, noon))
	}
	st.Check(t, st.Row(&state.BackupSettings{Location: "/backups", Paused: true}), warnings,
		st.Cases[int]{1: {"active": nil}, 0: {"passive": st.Passive}})
}

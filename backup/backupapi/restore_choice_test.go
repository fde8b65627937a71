package backupapi

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// saved adds the backup with a one-digit number. A name with the suffix "!" has the data of the backup before.
func saved(number int64, names ...string) st.Change {
	b := &state.Backup{ID: string(rune('0' + number)), CreateIndex: uint64(10 * number)}
	for _, name := range names {
		name, failed := strings.CutSuffix(name, "!")
		v := state.BackupVolume{Key: name, Namespace: "default", Name: name, Type: api.VolumeTypePool, NodeID: "a",
			Snapshot: name + b.ID, Time: number, Bytes: 1}
		if failed {
			v.Error, v.Time = "failed", number-1
		}
		b.Volumes = append(b.Volumes, v)
	}
	return st.Row(b)
}

func choose(name string, req api.BackupRestoreRequest) func(*st.Cluster) string {
	return func(c *st.Cluster) string {
		choice, err := ChooseRestore(c.Snapshot(), "default", name, &req, true)
		c.T.Log(choice.Warnings, err)
		if err != nil {
			return "refused"
		}

		var words []string
		for _, r := range choice.Restores {
			words = append(words, r.Name+r.Backup)
		}
		return strings.Join(words, " ") + strings.Repeat(" warning", len(choice.Warnings))
	}
}

func TestChooseRestoreOfAUnit(t *testing.T) {
	both := saved(1, "data", "wal")
	st.Check(t, st.SecondVolume(nil), choose("wal", api.BackupRestoreRequest{}), st.Cases[string]{
		"wal1 data1": {
			"complete":    both,
			"both failed": saved(1, "data!", "wal!"),
			"one deleted": st.All(both, func(c *st.Cluster) { c.Delete(c.Volume) }),
			"job purged":  st.All(both, func(c *st.Cluster) { c.Delete(c.Job) }),
		},
		"wal1 data1 warning": {"one failed later": st.All(both, saved(2, "data!", "wal"))},
		"wal1":               {"read-only": st.All(both, st.ReadOnly)},
		"wal1 warning":       {"excluded": st.All(saved(1, "wal"), func(c *st.Cluster) { c.Volume.NoBackup = true })},
		"refused": {
			"lacks one":  saved(1, "wal"),
			"one failed": saved(1, "data!", "wal"),
			"other namespace": st.All(both, st.Row(&state.VolumeOwner{Name: "data", Key: "data", Namespace: "shop",
				SharedWith: []string{"default"}})),
		},
	})

	for want, req := range map[string]api.BackupRestoreRequest{"wal1": {Alone: true}, "copy1": {As: "copy"}} {
		st.Check(t, st.SecondVolume(nil), choose("wal", req), st.Cases[string]{want: {want: both}})
	}
}

func TestChooseRestoreOfARecreatedVolume(t *testing.T) {
	st.Check(t, saved(1, "data"), choose("data", api.BackupRestoreRequest{}), st.Cases[string]{
		"data3": {
			"same volume": saved(3, "data"),
			"restored": st.All(saved(2), saved(3, "data"),
				st.Row(&state.VolumeRestore{Key: "data", Complete: true})),
		},
		"data3 warning": {
			"newer row":        st.All(saved(3, "data"), func(c *st.Cluster) { c.Volume.CreateIndex = 15 }),
			"absent meanwhile": st.All(saved(2), saved(3, "data")),
		},
	})
}

func TestRestoreIsCompleteOnlyWithItsUnit(t *testing.T) {
	done := &state.VolumeRestore{Key: "data", Requested: true, Ended: 1, Complete: true}
	status := func(c *st.Cluster) string { return Restore(c.Snapshot(), done).Status }
	other := func(ended int64, complete bool) st.Change {
		return st.Row(&state.VolumeRestore{Key: "wal", Requested: true, Ended: ended, Complete: complete})
	}

	st.Check(t, st.Row(done), status, st.Cases[string]{
		api.RestoreComplete: {"complete": other(1, true)},
		api.RestoreRunning:  {"running": other(0, false)},
		api.RestoreCanceled: {"canceled": other(1, false)},
	})
}

package backupapi

import (
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

// copies adds a backup of volume data each second from the first. It is consistent, inconsistent or unchecked.
func copies(kinds string) st.Change {
	return func(c *st.Cluster) {
		for i, kind := range kinds {
			id, at := fmt.Sprint(i+1), int64(i+1)*int64(time.Second)
			v := state.BackupVolume{Key: "data", Namespace: "default", Name: "data", NodeID: "a", Snapshot: id,
				Time: at, Type: api.VolumeTypeCreated, Bytes: 1, Live: kind != 'c'}
			if kind == 'i' {
				v.Inconsistent = "why"
			}
			c.Add(&state.Backup{ID: id, Time: at, CreateIndex: uint64(10 * (i + 1)), Volumes: []state.BackupVolume{v}})
		}
	}
}

func TestRestorePrefersAConsistentCopy(t *testing.T) {
	st.Check(t, nil, choose("data", api.BackupRestoreRequest{}), st.Cases[string]{
		"data3":         {"newest": copies("cic")},
		"data2 warning": {"earlier": copies("ccii"), "none": copies("ii"), "unchecked": copies("ui")},
	})

	for second, want := range map[time.Duration]string{2: "data2 warning", 3: "data1 warning"} {
		req := api.BackupRestoreRequest{At: int64(second * time.Second)}
		st.Check(t, nil, choose("data", req), st.Cases[string]{want: {fmt.Sprint("at ", int(second)): copies("ci")}})
	}
}

func TestAdviceNamesAConsistentCopy(t *testing.T) {
	advice := func(c *st.Cluster) string { return c.Snapshot().RestoreCommand("default", "data") }
	st.Check(t, nil, advice, st.Cases[string]{
		"drover backup restore --volume data --at 1": {"earlier": copies("cii")},
		"drover backup restore --volume data --at 2": {"none": copies("ii"), "unchecked": copies("cu")},
	})
}

func TestInconsistentCopyIsShownEverywhere(t *testing.T) {
	shown := func(c *st.Cluster) string {
		snap := c.Snapshot()
		team := Viewer{Namespace: Everything().Namespace, Inherited: snap.OfDeletedNamespace}
		newest := snap.Backups()[1]
		rows := team.volumes(snap, []Volume{{api.VolumeTypeCreated, snap.VolumeOwner("data"), []string{"a"}}})
		return fmt.Sprint(Everything().Backup(snap, newest).Partial, team.Backup(snap, newest).Partial,
			rows[0].Inconsistent != "", len(Inconsistencies(snap)))
	}
	st.Check(t, nil, shown, st.Cases[string]{
		"true true true 1":    {"newest": copies("ci")},
		"false false false 0": {"earlier": copies("ic")},
	})
}

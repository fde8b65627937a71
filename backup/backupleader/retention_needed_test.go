package backupleader

import (
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestBackupStaysWhileAJobWaitsForIt(t *testing.T) {
	first := &state.Backup{ID: "1", Volumes: []state.BackupVolume{
		{Key: "files", Type: api.VolumeTypeNamed, NodeID: "a", Repository: "r", Snapshot: "s"},
	}}
	mounted := func(c *st.Cluster) {
		c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"volumes": []any{"files:/files"}}
	}
	stays := func(c *st.Cluster) bool {
		c.Add(&state.Backup{ID: "2", Volumes: historyOf([]*state.Backup{first}).awaited(c.Snapshot(), nil)})
		return len(withoutNeeded(c.Snapshot(), []*state.Backup{first})) == 0
	}

	st.Check(t, st.All(st.Row(first), st.Removed("a")), stays, st.Cases[bool]{
		true: {
			"removed node": mounted,
			"incomplete restore": st.Row(&state.VolumeOwner{Name: "data", Key: "data",
				Pending: state.PendingRestore{Backup: "1"}}),
		},
		false: {"no job": nil},
	})
}

func TestUnitsAreLabeled(t *testing.T) {
	labeled := func(c *st.Cluster) bool {
		u := units(c.Snapshot())[0]
		return u[0].entry.Unit != "" && u[0].entry.Unit == u[1].entry.Unit
	}
	st.Check(t, st.SecondVolume(nil), labeled, st.Cases[bool]{
		true:  {"written together": nil},
		false: {"read-only": st.ReadOnly},
	})
}

package backupapi

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// The row of a backup is newer than the namespace if it was imported from the location.
func TestTeamInheritsNoBackups(t *testing.T) {
	saved := &state.Backup{ID: "1", Volumes: []state.BackupVolume{
		{Key: "shop/former", Namespace: "shop", Name: "former", Snapshot: "s", Incarnation: 1},
		{Key: "shop/own", Namespace: "shop", Name: "own", Snapshot: "s", Incarnation: 4},
	}}
	store := state.NewStore()
	for i, cmd := range []state.Command{
		state.InitCluster{ClusterID: "c"}, state.Lead{NodeID: "a"}, state.RaiseLevel{Term: 1, Level: state.MaxLevel},
		state.PutNamespace{Namespace: &state.Namespace{Name: "shop"}}, state.ChangeBackups{Term: 1, Add: saved},
	} {
		if err, failed := store.ApplyCommand(uint64(i+1), 1, cmd).(error); failed {
			t.Fatal(err)
		}
	}

	snap := store.Snapshot()
	for operator, want := range map[bool]int{false: 1, true: 2} {
		for _, name := range []string{"former", "own"} {
			_, err := ChooseRestore(snap, "shop", name, &api.BackupRestoreRequest{}, operator)
			if allowed := operator || name == "own"; allowed != (err == nil) {
				t.Errorf("operator %t, volume %s: got %v", operator, name, err)
			}
		}

		w := Viewer{Operator: operator, Namespace: Everything().Namespace, Inherited: snap.OfDeletedNamespace}
		listed, status := w.Backup(snap, saved).Volumes, w.volumes(snap, nil)
		if len(listed) != want || len(status) != want {
			t.Errorf("operator %t sees %+v and %+v", operator, listed, status)
		}
	}
}

package state

import "testing"

func TestEndOfRestoreWakesTheScheduler(t *testing.T) {
	for _, end := range []Command{
		CancelRestore{Key: "db"},
		UpdateRestore{Term: 1, Restore: RestoreRef{Key: "db", CreateIndex: 5}, Op: RestoreDrop},
	} {
		store := NewStore()
		apply := func(cmd Command) {
			if err, failed := store.ApplyCommand(store.Snapshot().Index()+1, 1, cmd).(error); failed {
				t.Fatal(err)
			}
		}
		apply(InitCluster{ClusterID: "c"})
		apply(Lead{NodeID: "a"})
		apply(RaiseLevel{Term: 1, Level: MaxLevel})
		apply(ChangeBackups{Term: 1, Add: &Backup{ID: "1"}})
		apply(StartRestore{Namespace: NamespaceDefault, Name: "db", Backup: "1"})

		watch := store.Watch(KeyAll())
		apply(end)
		select {
		case <-watch.C():
		default:
			t.Errorf("%T did not fire the watch", end)
		}
		watch.Stop()
	}
}

package apiserver

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// backUp records a backup of a directory volume, taken half a second after some second.
func (h *testCluster) backUp(second int64, namespace, name string) {
	h.apply(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
	h.must(state.ChangeBackups{Term: testTerm, Add: &state.Backup{ID: fmt.Sprint(second), Time: second*1e9 + 5e8,
		Volumes: []state.BackupVolume{{Key: name, Namespace: namespace, Name: name, Type: "created", Snapshot: "s"}}}})
}

// BackupRestores returns the fixtures of the routes that restore volumes.
func (fixtureSets) BackupRestores() map[string]fixture {
	saved := func(m *matrix) string {
		m.h.backUp(1, "default", "saved")
		m.h.apply(state.CancelRestore{Key: "saved"})
		return "saved"
	}

	return map[string]fixture{
		"backup.restore": {id: saved, unknown: api.CodeNotFound,
			body: func(*matrix) any { return api.BackupRestoreRequest{} }},
		"backup.restore.cancel": {unknown: api.CodeConflict, id: func(m *matrix) string {
			m.h.must(state.StartRestore{Namespace: "default", Name: saved(m), Backup: "1"})
			return "saved"
		}},
	}
}

func TestRestoreChoosesABackupOfItsNamespace(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.backUp(1, "default", "db")
		h.backUp(2, "default", "db")
		h.backUp(3, "other", "db") // the key has changed its owner
		restore := func(as string, at time.Duration) (*api.BackupRestore, error) {
			req := &api.BackupRestoreRequest{As: as, At: int64(at)}
			return h.as("s1", "developer").RestoreBackup(t.Context(), "db", req, api.WriteOptions{})
		}

		for want, at := range map[string]time.Duration{"1": time.Second, "2": 0} {
			if r, err := restore("copy"+want, at); err != nil || r.Backup != want || r.Status != api.RestorePending {
				t.Errorf("at %s: got %+v, %v, want backup %s", at, r, err, want)
			}
		}
		if _, err := restore("", time.Millisecond); !errors.Is(err, api.ErrNotFound) {
			t.Errorf("before the first backup: got %v", err)
		}
		if _, err := restore("copy1", 0); !errors.Is(err, api.ErrConflict) {
			t.Errorf("a second restore into one volume: got %v", err)
		}

		for token, want := range map[string]int{"developer": 2, "elsewhere": 0} {
			list, _, err := h.as("s1", token).BackupRestores(t.Context(), api.QueryOptions{})
			if err != nil || len(list) != want {
				t.Errorf("%s sees %+v, %v", token, list, err)
			}
		}
	})
}

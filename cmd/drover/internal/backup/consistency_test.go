package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func backupWith(id string, second time.Duration, inconsistent string) api.Backup {
	v := state.BackupVolume{Namespace: "default", Name: "db", Snapshot: id, Inconsistent: inconsistent}
	return api.Backup{ID: id, Time: int64(second * time.Second), Partial: v.Partial(), Volumes: []state.BackupVolume{v}}
}

func TestCreateNamesInconsistentVolumes(t *testing.T) {
	var out strings.Builder
	err := printCreated(&out, new(backupWith("1", 1, "why")))
	if want := "Volume db may be inconsistent: why\nBackup 1 is partial."; err != nil ||
		!strings.HasPrefix(out.String(), want) {
		t.Errorf("got %q, %v; want %q", out.String(), err, want)
	}
}

func TestJobIsRestoredFromAConsistentBackup(t *testing.T) {
	all := []api.Backup{backupWith("1", 1, ""), backupWith("2", 2, "why"), backupWith("3", 3, "why")}
	for at, want := range map[int64]string{0: "1", int64(time.Hour): "1", all[2].Time: "3"} {
		if got, _ := consistentBefore(all, all[2], []string{"db"}, "default", at); got.ID != want {
			t.Errorf("at %d: got backup %s, want %s", at, got.ID, want)
		}
	}
}

package backupmanifest

import (
	"testing"
	"time"

	"github.com/drover-io/drover/internal/backup/restic"
)

func TestAnotherWritersBackupMustBeNamed(t *testing.T) {
	rehearsal := Successor("p")
	snapshots := []restic.Snapshot{
		{Time: time.Unix(1, 0), Tags: []string{"manifest", "backup=old"}},
		{Time: time.Unix(2, 0), Tags: []string{"manifest", "backup=production", "writer=p"}},
		{Time: time.Unix(3, 0), Tags: []string{"manifest", "backup=rehearsal", "writer=" + rehearsal}},
	}

	for _, tc := range []struct {
		writer string
		at     time.Time
		want   string
	}{
		{"p", time.Time{}, "production"}, {Successor("p"), time.Time{}, "production"},
		{"p", time.Unix(4, 0), "production"}, {"p", time.Unix(1, 0), "old"},
		{"p", time.Unix(3, 0), "rehearsal"}, {rehearsal, time.Time{}, "rehearsal"},
	} {
		if got, err := choose(selectable(entriesOf(snapshots), tc.writer, tc.at), tc.at, false); got.ID != tc.want {
			t.Errorf("%+v: got %q, %v", tc, got.ID, err)
		}
	}
}

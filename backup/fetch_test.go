package backup

import (
	"errors"
	"testing"
	"time"

	"github.com/drover-io/drover/backup/restic"
)

func TestChoose(t *testing.T) {
	hour := func(h int) time.Time { return time.Date(2026, 1, 2, h, 0, 0, 0, time.UTC) }
	entries := entriesOf([]restic.Snapshot{
		{Time: hour(5), Tags: []string{"manifest", "backup=new", "started=2026-01-02T04:00:00Z"}},
		{Time: hour(3), Tags: []string{"manifest", "backup=old", "started=2026-01-02T02:00:00Z"}},
		{Time: hour(6), Tags: []string{"image"}},
	})
	for at, want := range map[time.Time]string{{}: "new", hour(4): "new", hour(3): "old", hour(1): ""} {
		if got, err := choose(entries, at, false); got.ID != want || (err != nil) != (want == "") {
			t.Errorf("choose(%s) = %q, %v; want %q", at, got.ID, err, want)
		}
	}

	if _, err := choose(entries, time.Time{}, true); !errors.Is(err, restic.ErrDamaged) {
		t.Errorf("with an unreadable snapshot: %v, want ErrDamaged", err)
	}
	if got, err := choose(entries, hour(4), true); got.ID != "new" {
		t.Errorf("with an unreadable snapshot and a time: %q, %v", got.ID, err)
	}
}

func TestFutureBackupMustBeChosen(t *testing.T) {
	now := time.Now()
	entries := []ManifestEntry{{ID: "newest", Time: now.Add(-time.Hour)}, {ID: "misdated", Time: now.Add(time.Hour)}}
	if got, err := choose(entries, time.Time{}, false); err == nil {
		t.Errorf("chose %s without a time", got.ID)
	}
	if got, err := choose(entries, now, false); got.ID != "newest" {
		t.Errorf("got %q, %v", got.ID, err)
	}
}

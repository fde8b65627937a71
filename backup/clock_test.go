package backup

import (
	"testing"
	"time"
)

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

package cli

import (
	"testing"
	"time"
)

func TestBackupTimeIncludesItsSecond(t *testing.T) {
	want := time.Date(2026, 1, 2, 15, 4, 5, 999_999_999, time.UTC)
	for _, text := range []string{"20260102-150405", "2026-01-02T16:04:05+01:00"} {
		var f BackupTimeFlag
		if err := f.Set(text); err != nil || !f.Time.Equal(want) {
			t.Errorf("%s: got %s, %v", text, f.Time, err)
		}
	}
}

// FuzzBackupTime checks that no accepted time becomes 0, which selects the newest backup, or overflows.
func FuzzBackupTime(f *testing.F) {
	for _, text := range []string{"", "2h", "-2h", "0001-01-01", "99990102-150405"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var at BackupTimeFlag
		if at.Set(text) == nil && (at.Time.UnixNano() <= 0 || !time.Unix(0, at.Time.UnixNano()).Equal(at.Time)) {
			t.Errorf("%q is accepted as %s", text, at.Time)
		}
	})
}

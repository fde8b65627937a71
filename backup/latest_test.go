package backup

import (
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

func TestLaterEntries(t *testing.T) {
	var entries []ManifestEntry
	for i, writer := range []string{"", "w", "w", "w.rehearsal", "w.rehearsal", "w.restored", "w"} {
		id := string(rune('a' + i))
		entries = append(entries, ManifestEntry{ID: id, Snapshot: id, Writer: writer, Time: time.Unix(int64(i), 0)})
	}
	misdated := []*state.Backup{{Snapshot: "g"}}

	for chosen, want := range []string{"fcb", "fc", "f", "e", "", ""} {
		var got string
		for _, e := range laterEntries(entries, entries[chosen], "w.restored", misdated) {
			got += e.ID
		}
		if got != want {
			t.Errorf("after %s: got %q, want %q", entries[chosen].ID, got, want)
		}
	}
}

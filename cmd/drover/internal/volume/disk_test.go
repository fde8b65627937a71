package volume

import (
	"testing"

	"github.com/drover-io/drover/volumes/pool"
)

func TestNewestDataOfAFormerPrimary(t *testing.T) {
	v := pool.Volume{Snapshots: []pool.Snapshot{{Name: "base", Kind: pool.Base}, {Name: "lost-1", Kind: pool.Lost}}}
	for record, want := range map[string]string{`{"Lost":"lost-1"}`: "lost-1", `{"Lost":"deleted"}`: "", `{}`: ""} {
		if got := describeImage(pool.DiskVolume{Volume: v, Record: []byte(record)}).newest; got != want {
			t.Errorf("record %s: got %q, want %q", record, got, want)
		}
	}
}

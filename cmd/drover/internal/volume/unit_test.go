package volume

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
)

func TestRestoreAdviceNamesOnlyExistingSnapshots(t *testing.T) {
	list := &api.VolumeSnapshots{Snapshots: []api.VolumeSnapshot{{Name: "monday"}}}
	for snapshot, want := range map[string]string{"monday": "restore wal monday", "sunday": "snapshot list wal"} {
		if got := restoreAdvice("default", "wal", snapshot, list); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want it to end with %q", got, want)
		}
	}
}

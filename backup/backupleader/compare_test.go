package backupleader

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestOnlyComparedVolumesCountAsEqual(t *testing.T) {
	var c comparisons
	c.record("r", api.SavedVolume{Snapshot: "1", Compared: true})
	c.record("r", api.SavedVolume{Snapshot: "2"})

	for name, tc := range map[string]struct {
		snapshot, failure string
		equal, failed     int
	}{
		"compared":                  {snapshot: "1", equal: 1},
		"has the previous snapshot": {snapshot: "1", failure: "it differs", failed: 1},
	} {
		got, failed, err := c.result(&state.Backup{Volumes: []state.BackupVolume{
			{Type: api.VolumeTypePool, Repository: "r", Snapshot: tc.snapshot, Error: tc.failure},
			{Type: api.VolumeTypeNamed},
		}})
		if err != nil || *got != (api.BackupComparison{Equal: tc.equal, Live: 1}) || len(failed) != tc.failed {
			t.Errorf("%s: got %+v, %+v, %v", name, got, failed, err)
		}
	}

	_, _, err := c.result(&state.Backup{Volumes: []state.BackupVolume{
		{Type: api.VolumeTypePool, Repository: "r", Snapshot: "1"},
		{Type: api.VolumeTypePool, Repository: "r", Snapshot: "2"},
	}})
	if err == nil {
		t.Error("a node that ignores the request went unnoticed")
	}
	if _, _, err := c.result(&state.Backup{Volumes: []state.BackupVolume{{Type: api.VolumeTypeNamed}}}); err == nil {
		t.Error("comparing nothing has succeeded")
	}
}

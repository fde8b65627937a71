package backupnode

import "testing"

func TestParentNeedsTheSameLineage(t *testing.T) {
	last := lastBackup{lineage: "a", snapshot: "2", parent: "1"}
	for name, tc := range map[string]struct {
		last                    lastBackup
		lineage, previous, want string
	}{
		"same lineage":             {last, "a", "2", "2"},
		"last backup not recorded": {last, "a", "1", "1"},
		"leader offers none":       {last, "a", "", ""},
		"saved by another node":    {last, "a", "3", ""},
		"restored":                 {last, "b", "2", ""},
		"restarted or upgraded":    {lastBackup{}, "a", "2", ""},
		"directory":                {lastBackup{snapshot: "2"}, "", "2", ""},
	} {
		if got := tc.last.parentFor(tc.lineage, tc.previous); got != tc.want {
			t.Errorf("%s: got parent %q, want %q", name, got, tc.want)
		}
	}
}

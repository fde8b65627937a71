package voldata

import (
	"slices"
	"testing"
)

func TestFilesAreSkippedOnlyBetweenFrozenSnapshots(t *testing.T) {
	for name, tc := range map[string]struct {
		live, frozen, previousFrozen bool
		parent                       string
	}{
		"both frozen":         {frozen: true, previousFrozen: true, parent: "previous"},
		"previous not frozen": {frozen: true},
		"too busy to freeze":  {previousFrozen: true},
		"directory":           {live: true, parent: "previous"},
	} {
		parent, tags := parentAndTags("previous", tc.live, tc.frozen, func(string) bool { return tc.previousFrozen })
		if parent != tc.parent || slices.Contains(tags, frozenTag) != tc.frozen {
			t.Errorf("%s: got parent %q and tags %q, want %+v", name, parent, tags, tc)
		}
	}
}

package stack

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/state"
)

func TestFindRelease(t *testing.T) {
	failed := state.DeploymentVerdict{Code: state.VerdictFailed}
	releases := []appview.Release{
		{Version: 9, Commit: "aaaaaaa-dirty"},
		{Version: 8, Commit: "aaaaaaa", Verdict: failed},
		{Version: 7, Commit: "aaaaaaa"},
		{Version: 6, Commit: "aaaaaaa"},
		{Version: 5, Commit: "1234567" + strings.Repeat("8", 33), Verdict: failed},
		{Version: 3, Commit: "bbbbbbb, ccccccc-dirty", Scalings: []uint64{4, 5}},
		{Version: 0},
	}
	for name, want := range map[string]string{
		"6": "6", "v6": "6", "4": "3", "5": "5", "2": "2",
		"aaaaaaa": "7", strings.Repeat("A", 40): "7", "aaaaaaa-dirty": "9", "1234567": "5", "ccccccc": "3",
		"ddddddd": "error", "aaa": "error", "": "error", "-1": "error",
	} {
		version, err := findRelease(releases, name)
		got := fmt.Sprint(version)
		if err != nil {
			got = "error"
		}
		if got != want {
			t.Errorf("--to %q: got %s (%v), want %s", name, got, err, want)
		}
	}
}

package dirvolume

import (
	"testing"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func TestOldAgentChecksNoDirectories(t *testing.T) {
	for level, want := range map[int]bool{feature.MinLevel - 1: false, feature.MinLevel: true} {
		if got := checksDirs(&state.Node{Status: state.NodeStatusReady, Level: level}); got != want {
			t.Errorf("level %d: got %t, want %t", level, got, want)
		}
	}
}

package apiserver

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

// After `drover upgrade`, all servers are upgraded, and the level still waits.
func TestLevelErrorAdvisesToFinalize(t *testing.T) {
	if e, _ := asError(state.LevelError{Required: 7}); !strings.Contains(e.Next, "`drover upgrade finalize`") {
		t.Errorf("the advice is %q", e.Next)
	}
}

package job

import (
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

// TestRestoreIsAwaited: other changes of the job may come between the failure of a version and the one that restores
// an older one. Following goes on through them, but not for ever.
func TestRestoreIsAwaited(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		l := &rollout{follower: &follower{job: &state.Job{
			Rollout:    &state.Rollout{Status: state.RolloutFailed},
			TaskGroups: []state.TaskGroup{{Update: state.UpdateStrategy{AutoRevert: true}}},
		}}}
		for look := range 3 {
			if !l.mayBeRestored() {
				t.Errorf("look %d gives up", look)
			}
		}
		time.Sleep(restoreWithin)
		if l.mayBeRestored() {
			t.Errorf("it still waits after %s", restoreWithin)
		}
	})
}

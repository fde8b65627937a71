package sched

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestPlanDescribesPromotion(t *testing.T) {
	for auto, want := range map[bool]string{false: "waits for promotion", true: "promotes them once they are healthy"} {
		groups := make([]state.TaskGroup, 2)
		groups[0].Update.Canary, groups[0].Update.AutoPromote = 1, auto
		if got := describePromotion(&state.Job{TaskGroups: groups}); got != want {
			t.Errorf("auto_promote = %t: got %q, want %q", auto, got, want)
		}
	}
}

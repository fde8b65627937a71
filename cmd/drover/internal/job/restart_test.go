package job

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func TestBatchSizes(t *testing.T) {
	for _, c := range []struct {
		text string
		n    int
		want int // 0 if the size is invalid
	}{{"1", 10, 1}, {"25%", 10, 2}, {"1%", 10, 1}, {"100%", 10, 10}, {"0", 10, 0}, {"-1", 10, 0}, {"101%", 10, 0},
		{"x", 10, 0}} {
		o := restartOptions{batchSize: c.text}
		if got, err := o.size(c.n); got != c.want || (err == nil) != (c.want > 0) {
			t.Errorf("%s of %d: %d, %v", c.text, c.n, got, err)
		}
	}
}

func TestRescheduleFailsWithItsPreparation(t *testing.T) {
	for _, c := range []struct {
		group        string
		failed, want bool
	}{{"web", true, true}, {"web", false, false}, {"other", true, false}} {
		p := &state.Preparation{TaskGroup: c.group, Status: state.PreparationStatus{Error: "down", Failed: c.failed}}
		reason, err := pendingPreparation(p, api.AllocListItem{TaskGroup: "web"})
		if (err != nil) != c.want || err == nil && reason == "" {
			t.Errorf("%+v: got %q, %v", c, reason, err)
		}
	}
}

func TestReplacementNamesWhatIsMissing(t *testing.T) {
	x := api.AllocListItem{TaskStates: map[string]state.TaskState{
		"a": {State: state.TaskPending, Events: []state.TaskEvent{{Type: state.TaskEventMissing, Message: "no item"}}},
	}}
	if got, want := whyNotReady(x), `task "a" cannot start: no item`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

package nomad

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func TestAllocationOutOfTimeIsComplete(t *testing.T) {
	for code, want := range map[cause.Code]string{cause.OutOfTime: state.ClientComplete, "": state.ClientFailed} {
		var a allocSource
		a.ClientStatus, a.JobType = state.ClientFailed, state.JobTypeBatch
		a.TaskStates = map[string]state.TaskState{
			"main": {Events: []state.TaskEvent{{Type: state.TaskEventTimedOut, Cause: code}}},
		}
		if got := allocOf(a).ClientStatus; got != want {
			t.Errorf("with the cause %q, the status is %s, want %s", code, got, want)
		}
	}

	counts := map[string]api.GroupSummary{"g": {Complete: 1, Failed: 3, OutOfTime: 2}}
	got := jobItemOf(api.JobListItem{JobSummary: api.JobSummary{Summary: counts}}).JobSummary.Summary["g"]
	if got != (api.GroupSummary{Complete: 3, Failed: 1}) {
		t.Errorf("the summary is %+v", got)
	}
}

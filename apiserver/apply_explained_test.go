package apiserver

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestKillTimeoutDoesNotExplainPlacement(t *testing.T) {
	web := state.JobKey{Namespace: "default", ID: "web"}
	for kind, want := range map[string]bool{"kill timeout": false, state.PrerequisiteNodeSetting: true} {
		if got := explainedJobs([]state.Prerequisite{{Kind: kind, Jobs: []state.JobKey{web}}})[web]; got != want {
			t.Errorf("%s: got %t, want %t", kind, got, want)
		}
	}
}

package job

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestUnreportedWarnings checks that a server warning is dropped if Parse already printed it with its position.
func TestUnreportedWarnings(t *testing.T) {
	f := FileOptions{reported: []string{"config.logging: ignored"}}
	got := f.UnreportedWarnings([]string{`group "g" task "t": config.logging: ignored`, "memory_max has no effect"})
	if len(got) != 1 || got[0] != "memory_max has no effect" {
		t.Errorf("got %q", got)
	}
}

// TestFinishedJobs checks which jobs `job why` reports as finished.
func TestFinishedJobs(t *testing.T) {
	for _, c := range []struct {
		status string
		groups api.GroupSummary
		want   bool
	}{
		{state.JobStatusDead, api.GroupSummary{Complete: 2, Wanted: 2}, true},
		{state.JobStatusDead, api.GroupSummary{Complete: 1, Failed: 1, Wanted: 2}, false},
		{state.JobStatusDead, api.GroupSummary{}, false}, // scaled to zero
		{state.JobStatusRunning, api.GroupSummary{Complete: 2, Wanted: 2}, false},
	} {
		j := api.JobListItem{Status: c.status}
		j.JobSummary.Summary = map[string]api.GroupSummary{"g": c.groups}
		if got := isFinished(j); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

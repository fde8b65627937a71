package job

import (
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// TestWarningsComeOnce: the server repeats what the command has said with its place in the file.
func TestWarningsComeOnce(t *testing.T) {
	f := FileOptions{said: []string{"config.logging: ignored"}}
	got := f.UnreportedWarnings([]string{`group "g" task "t": config.logging: ignored`, "memory_max has no effect"})
	if len(got) != 1 || got[0] != "memory_max has no effect" {
		t.Errorf("got %q", got)
	}
}

// TestFinishedJobs: `job why` has nothing to explain of them.
func TestFinishedJobs(t *testing.T) {
	for _, c := range []struct {
		status string
		groups api.GroupSummary
		want   bool
	}{
		{state.JobStatusDead, api.GroupSummary{Complete: 2, Wanted: 2}, true},
		{state.JobStatusDead, api.GroupSummary{Complete: 1, Failed: 1, Wanted: 2}, false},
		{state.JobStatusDead, api.GroupSummary{}, false}, // scaled to none
		{state.JobStatusRunning, api.GroupSummary{Complete: 2, Wanted: 2}, false},
	} {
		j := api.JobListItem{Status: c.status}
		j.JobSummary.Summary = map[string]api.GroupSummary{"g": c.groups}
		if got := finished(j); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

package migrate

import (
	"strings"
	"testing"
)

func TestExecTasksThatRelyOnIsolationAreReported(t *testing.T) {
	job, _, err := convertJob([]byte(`{"ID": "a", "TaskGroups": [{"Name": "g",
		"Volumes": {"v": {"Name": "v", "Type": "host", "Source": "v"}}, "Tasks": [
		{"Name": "root", "Driver": "exec", "Config": {"command": "x"}},
		{"Name": "again", "Driver": "exec", "Config": {"command": "x"}},
		{"Name": "raw", "Driver": "raw_exec", "Config": {"command": "x"}},
		{"Name": "mounts", "Driver": "exec", "User": "app", "Config": {"command": "x"},
			"VolumeMounts": [{"Volume": "v", "Destination": "/data"}, {"Volume": "v", "Destination": "local/d"}]}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	needs := execNeeds(job)
	if len(needs) != 2 || !strings.Contains(needs[0].Summary, "runs as root") ||
		!strings.Contains(needs[1].Summary, `"/data"`) {
		t.Errorf("needs %+v, want one for root and one for /data", needs)
	}
}

func TestAdviceToTakeAClientsNameHasAWarning(t *testing.T) {
	m := migration{selected: []*nomadJob{{allocs: []nomadAlloc{{NodeName: "nas"}}}}}
	for config, want := range map[string]bool{"name = \"nas\"\n": true, `name = "new"`: false, "": false} {
		if got := m.renameWarning(config); strings.Contains(got, "Move Nomad client nas") != want {
			t.Errorf("%q: got %q", config, got)
		}
	}
}

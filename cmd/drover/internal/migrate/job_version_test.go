package migrate

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// historyOf builds a history. Each version, oldest first, is IMAGE:COUNT:STATE, where STATE is the status of its
// deployment, canary, stable, stopped or empty. Each allocation is a version followed by + if it is healthy, - if it is
// unhealthy, ? if that is open, c if it is a canary and x if it has failed.
func historyOf(t *testing.T, jobType, versions, allocs string) (h history) {
	decode := func(out any, format string, args ...any) {
		if err := json.Unmarshal(fmt.Appendf(nil, format, args...), out); err != nil {
			t.Fatal(err)
		}
	}

	for i, text := range strings.Fields(versions) {
		var v nomadVersion
		f := strings.Split(text, ":")
		decode(&v, `{"Type": %q, "Version": %d, "Stable": %t, "Stop": %t, "Meta": {"image": %q},
			"TaskGroups": [{"Name": "g", "Count": %s, "Update": {"MaxParallel": 1}}]}`,
			jobType, i, f[2] == "stable", f[2] == "stopped", f[0], f[1])
		h.versions = append([]nomadVersion{v}, h.versions...)

		d := nomadDeployment{JobVersion: uint64(i), CreateIndex: uint64(i), Status: f[2]}
		if d.Status == "canary" {
			decode(&d, `{"Status": "running", "TaskGroups": {"g": {"DesiredCanaries": 1}}}`)
		}
		if d.Status != "" && !v.Stable && !v.Stop {
			h.deployments = append(h.deployments, d)
		}
	}

	for _, text := range strings.Fields(allocs) {
		a := nomadAlloc{TaskGroup: "g", DesiredStatus: "run", ClientStatus: "running",
			JobVersion: uint64(text[0] - '0')}
		a.DeploymentStatus.Healthy = map[byte]*bool{'+': new(true), 'c': new(true), '-': new(false)}[text[1]]
		a.DeploymentStatus.Canary = text[1] == 'c'
		if text[1] == 'x' {
			a.ClientStatus = "failed"
		}
		h.allocs = append(h.allocs, a)
	}
	return h
}

func TestTheVersionThatServesIsImported(t *testing.T) {
	for _, tt := range []struct{ name, jobType, versions, allocs, want string }{
		{"updated", "service", "a:2:stable b:2:successful", "1+ 1+", "1"},
		{"waiting canary", "service", "a:2:stable b:5:canary", "0+ 0+ 1c", "0 noted"},
		{"rollout begun", "service", "a:2:stable b:2:running", "0+ 1?", "0 noted"},
		{"rollout half done", "service", "a:2:stable b:2:running", "0+ 1+", "reported"},
		{"paused", "service", "a:2:stable b:2:paused", "0+ 1+", "reported"},
		{"failed half way", "service", "a:3:stable b:3:failed", "0+ 1+ 1-", "0 noted"},
		{"all crashed", "service", "a:1:stable b:1:failed", "1x", "0 noted"},
		{"only unhealthy ones run", "service", "a:1:stable b:1:failed", "1-", "reported"},
		{"failed for lack of nodes", "service", "a:1:stable b:9:failed", "1+ 1+", "1 noted"},
		{"deployment collected", "service", "a:2:stable b:2:", "0+ 1-", "0 noted"},
		{"reverting", "service", "a:2:stable b:2:failed a:2:running", "0+ 1-", "2"},
		{"stopped with a canary", "service", "a:2:stable b:2:cancelled b:2:stopped", "", "0 noted"},
		{"stopped", "service", "a:2:stable a:2:stopped", "", "0"},
		{"scaling", "service", "a:2:stable a:4:running", "1?", "1"},
		{"scaled after a failure", "service", "a:2:stable b:3:failed b:4:canary", "0+ 2c", "0 noted count 4"},
		{"first deployment", "service", "a:1:running", "0?", "0 noted"},
		{"never served", "service", "a:1:failed b:1:failed", "1x", "reported"},
		{"canary without a stable version", "service", "a:1:failed b:1:canary", "0- 1c", "reported"},
		{"version no longer stored", "system", "b:1:", "9?", "reported"},
		{"system", "system", "a:1: b:1:", "1? 1?", "1"},
		{"system, mixed", "system", "a:1: b:1:", "0? 1?", "reported"},
		{"batch", "batch", "a:1: b:1:", "0?", "1"},
	} {
		h := historyOf(t, tt.jobType, tt.versions, tt.allocs)
		v, note, err := h.choose()
		got := "reported"
		if err == nil {
			got = fmt.Sprint(v.Version)
			if note != "" {
				got += " noted"
			}
			if count, scaled := h.scaledSince(v.Version)["g"]; scaled {
				got += fmt.Sprint(" count ", count)
			}
		}
		if got != tt.want {
			t.Errorf("%s: got %s (%s%v), want %s", tt.name, got, note, err, tt.want)
		}
	}
}

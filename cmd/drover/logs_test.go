package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

func TestLogsAcrossDeployment(t *testing.T) {
	tier.Slow(t, "waits for two deployments")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		deploy := func(text string) {
			h.must("job", "run",
				h.webJobFile("count = 2\nupdate { max_parallel = 0 }", `config { stdout = "`+text+`" }`))
		}

		deploy("first")
		if got := h.must("logs", "web"); got != "first\nfirst\n" {
			t.Errorf("redirected output: %q", got)
		}
		if got := h.must("logs", "--until", "1h", "web"); got != "" {
			t.Errorf("--until: %q", got)
		}
		var line api.LogLine
		text, _, _ := strings.Cut(h.must("logs", "--json", "web"), "\n")
		if err := json.Unmarshal([]byte(text), &line); err != nil || line.Line != "first" || line.Alloc == "" {
			t.Errorf("--json: %s, %v", text, err)
		}

		x := h.startCommand("logs", "-f", "web")
		x.waitOutput("first")
		deploy("second")
		x.waitOutput("second")
		h.must("job", "stop", "web")
		code, out := x.wait(), x.out.String()
		if code != 0 || strings.Count(out, "first\n") != 2 || strings.Count(out, "second\n") != 2 {
			t.Errorf("exit %d:\n%s", code, out)
		}

		lines := 0
		err := h.api.JobLogs(t.Context(), &api.JobLogsRequest{JobID: "web", After: 1}, func(api.LogLine) error {
			lines++
			return nil
		})
		if err != nil || lines != 4 {
			t.Errorf("a follower that reconnects gets %d lines of stopped allocations, want 4: %v", lines, err)
		}
	})
}

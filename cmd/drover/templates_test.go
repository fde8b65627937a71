package main

import (
	"strings"
	"testing"
	"time"
)

// TestTemplateLimitFailsOnlyItsTask checks that a real agent renders templates in a child process, so that exceeding
// the memory limit fails only one task. It runs in real time, because that process would stop virtual time.
func TestTemplateLimitFailsOnlyItsTask(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	h.must("var", "put", "app", "port=8080")
	run := func(id, data string) cmdResult {
		return h.run("job", "run", h.file(id+".hcl", strings.Replace(jobSpec(id, "service", 1, ""), `driver = "fake"`,
			"driver = \"fake\"\ntemplate {\ndestination = \"local/out\"\ndata = <<T\n"+data+"\nT\n}", 1)))
	}
	run("large", `{{ sprig_repeat 100000 "x" | sprig_repeat 100000 }}`)
	h.waitAllocs("large", 1, "failed")
	if out := h.must("alloc", "status", "large"); !strings.Contains(out, "more than 256 MiB of memory") {
		t.Errorf("no event names the limit:\n%s", out)
	}
	if x := run("web", `{{ key "app/port" }} {{ env "NOMAD_JOB_ID" }} {{ service "none" | toJSON }}`); x.code != 0 {
		t.Fatal(x.all())
	}
	if got := h.must("alloc", "fs", "cat", "web", "t/local/out"); got != "8080 web []\n" {
		t.Errorf("rendered %q", got)
	}
}

// TestMissingVariablesAreNamed checks the messages for a missing variable and for a missing item of a secret.
func TestMissingVariablesAreNamed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		run := func(id, kind, blocks string) {
			h.must("job", "run", "--detach", h.file(id+".hcl", strings.Replace(jobSpec(id, kind, 1, ""),
				`driver = "fake"`, "driver = \"fake\"\n"+blocks, 1)))
		}
		h.must("var", "put", "db", "user=bob")
		run("waits", "batch", `secret "db" { path = "app/db" }`)
		run("typo", "service", "secret \"db\" { path = \"db\" }\nenv { U = \"${secret.db.name}\" }")
		for job, want := range map[string]string{
			"waits": "variable app/db does not exist yet",
			"typo":  `the variable of secret "db" has no item "name", only user` + "; add it with `drover var set`",
		} {
			out, deadline := "", time.Now().Add(30*time.Second)
			for !strings.Contains(out, want) && time.Now().Before(deadline) {
				time.Sleep(100 * time.Millisecond)
				out = h.must("job", "why", job)
			}
			if !strings.Contains(out, want) || strings.Contains(out, "retryable") ||
				strings.Contains(out, "unavailable") {
				t.Errorf("job why %s: want %q in:\n%s", job, want, out)
			}
		}
	})
}

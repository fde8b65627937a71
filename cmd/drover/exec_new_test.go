package main

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

func TestExecNew(t *testing.T) {
	tier.Slow(t, "starts several containers")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()

		token := func(capabilities ...string) string {
			name, list := strings.Join(capabilities, "-"), `"`+strings.Join(capabilities, `", "`)+`"`
			const rules = `namespace "default" { capabilities = ["read-job", %s] }`
			h.must("acl", "policy", "apply", name, h.file("policy.hcl", fmt.Sprintf(rules, list)))
			return h.secretFor("--policy=" + name)
		}
		exec := "exec --new " + token("alloc-exec", "alloc-node-exec") // the fake driver counts as a native process

		h.must("job", "run", "--detach", h.webJobFile(`task "u" { driver = "fake" }`,
			"config {\nrun_for = \"1ms\"\nexit_code = 1\n}"))
		h.refuses("one of: --task u, --task t", exec+" web env")
		h.refuses("no such task", exec+" --group other web env")
		h.refuses("requires alloc-exec", "exec --new "+token("submit-job")+" --task t web env")

		if got := h.pipe("piped", exec+" --task t web cat", 0, ""); got.all() != "piped" {
			t.Errorf("got %q, want only the command's output", got.all())
		}
		h.wantOutput(exec+" --task t web exit 7", 7)
		if jobs, _, err := h.api.Jobs(t.Context(), api.QueryOptions{}); err != nil || len(jobs) != 1 {
			t.Errorf("the command returned before its container was gone: %d jobs, %v", len(jobs), err)
		}
		if _, err := h.api.StopExecJob(t.Context(), "web", api.WriteOptions{}); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("deleting an ordinary job: %v", err)
		}
		h.wantJobs("default/web:0")

		exec = "exec --new " + token("alloc-exec")
		const raw = "task \"u\" {\ndriver = \"raw_exec\"\nconfig { command = \"x\" }\n}"
		h.must("job", "run", "--detach", h.webJobFile(raw, ""))
		h.refuses("without host-access", exec+" --task u web env")

		h.must("job", "run", "--detach", h.containerFile("root", "", "", "privileged = true"))
		h.must("job", "scale", "--detach", "root", "0")
		h.refuses("privileged = true", exec+" root env")
		h.must("job", "scale", "--detach", "root", "1")
		h.must("job", "stop", "--detach", "root")
		h.refuses("privileged = true", exec+" root env")
	})
}

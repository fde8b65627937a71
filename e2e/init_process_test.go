package e2e

import (
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/runtime/containerd/companion"
)

// TestInitProcessStartsEarly checks that the helper processes of tasks run before the binary's large packages are
// initialized. One more import in any of them can change that order, and multiply the memory of every task.
func TestInitProcessStartsEarly(t *testing.T) {
	tier.Slow(t, "needs the binary")
	if env.skipReason != "" {
		t.Skip("the binary was not built:", env.skipReason)
	}

	empty := t.TempDir()
	for want, args := range map[string][]string{
		"exec-init is an internal command": {"drover", "exec-init"},
		"drover-init: no command":          {companion.InitPath},
		`command "exec-init" not found`:    {companion.RootInitPath, "exec-init"},
		"copy terminal output":             {"drover", companion.CopyArg, empty + "/log"},
		"runc: executable file not found":  {empty + "/" + companion.RuncName},
	} {
		cmd := exec.CommandContext(t.Context(), env.drover)
		cmd.Args, cmd.Env = args, []string{"GODEBUG=inittrace=1"}
		out, err := cmd.CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Errorf("%q: %v; want %q in:\n%s", args, err, want, out)
		}

		allocated := 0
		for _, m := range regexp.MustCompile(`(?m)^init .* (\d+) bytes,`).FindAllSubmatch(out, -1) {
			n, _ := strconv.Atoi(string(m[1])) // only digits
			allocated += n
		}

		// Of these, 300 KB are the runtime's list of all types, which it builds for encoding/gob or encoding/json. All
		// packages together allocate about ten times the limit.
		const limit = 600_000
		if allocated == 0 || allocated > limit {
			t.Errorf("packages allocated %d bytes before %q ran, want 1 to %d:\n%s", allocated, args, limit, out)
		}
	}
}

package e2e

import (
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
)

// TestInitProcessStartsEarly checks that `drover exec-init` runs before the binary's large packages are initialized.
// One more import in internal/task/execinit can change that order, and multiply the memory of every exec task.
func TestInitProcessStartsEarly(t *testing.T) {
	tier.Slow(t, "needs the binary")
	if env.skipReason != "" {
		t.Skip("the binary was not built:", env.skipReason)
	}
	cmd := exec.CommandContext(t.Context(), env.drover, "exec-init")
	cmd.Env = []string{"GODEBUG=inittrace=1"}
	out, err := cmd.CombinedOutput()
	if !strings.Contains(string(out), "exec-init is an internal command") {
		t.Fatalf("drover exec-init: %v\n%s", err, out)
	}
	allocated := 0
	for _, m := range regexp.MustCompile(`(?m)^init .* (\d+) bytes,`).FindAllSubmatch(out, -1) {
		n, _ := strconv.Atoi(string(m[1])) // only digits
		allocated += n
	}
	const limit = 300_000 // all packages together allocate about twenty times as much
	if allocated == 0 || allocated > limit {
		t.Errorf("packages allocated %d bytes before the init process ran, want 1 to %d:\n%s", allocated, limit, out)
	}
}

package runtime_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/simtime"
	"github.com/drover-io/drover/internal/templates"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// TestRedactionOutlivesTheAgent: an agent that starts again and reaches no server still keeps a task's secrets out of
// crash reports and check results. They wait for it in memory, and go with the allocation.
func TestRedactionOutlivesTheAgent(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("mounting needs root")
	}
	const secret = "canary-4rw8k2nd"
	simtime.Test(t, func(t *testing.T) {
		g := newHarness(t)
		g.change = func(c *runtime.Config) {
			c.HoldSecrets = true
			c.Variables = func(context.Context, *state.Alloc, string, string, bool) ([]templates.Variable, error) {
				if c.Boot > 1 {
					return nil, runtime.ErrUnavailable
				}
				return []templates.Variable{{Path: "app/db", Items: map[string]string{"password": secret}}}, nil
			}
		}
		g.open()
		defer func() { g.end() }()
		defer g.gone(allocID)
		g.run(withTemplates(template("secrets/password", `{{ (nomadVar "app/db").password }}`, state.ChangeNoop)))
		g.wantFile("a/secrets/password", secret)
		kept := filepath.Join(g.dir, "allocs", allocID, ".redact/secrets")
		var fs unix.Statfs_t
		if err := unix.Statfs(kept, &fs); err != nil || fs.Type != unix.TMPFS_MAGIC && fs.Type != unix.RAMFS_MAGIC {
			t.Errorf("the values are on a file system of type %#x: %v", fs.Type, err)
		}

		g.reopen()
		synctest.Wait()
		g.r.NoteChecks(allocID, "a", []state.CheckState{
			{Name: "login", Status: state.CheckCritical, Output: "refused: " + secret},
		}, "", "")
		if got := g.view(allocID).Tasks["a"].Checks; len(got) != 1 || got[0].Output != "refused: [redacted]" {
			t.Errorf("the checks are %+v", got)
		}
		g.write("a", runtime.Stderr, "cannot log in with "+secret)
		g.exit("a", runtime.Exit{Code: 1})
		g.wantCrash("a", &state.CrashTail{
			Reason: "exit code 1", ExitCode: 1, Stderr: []string{"cannot log in with [redacted]"},
		})

		g.stop(allocID)
		if _, err := os.Stat(kept); !os.IsNotExist(err) {
			t.Errorf("the values outlive the allocation: %v", err)
		}
	})
}

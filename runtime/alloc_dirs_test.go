package runtime_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/runtime/tasklog"
)

// A sidecar can replace a path after the agent has checked it, and before the driver opens it.
func TestOutputIgnoresLinksPlantedDuringStart(t *testing.T) {
	for name, tc := range map[string]struct{ replaced, target, log string }{
		"directory": {"alloc/logs", ".", "alloc/moved/a.stdout"},
		"file":      {"alloc/logs/a.stdout", "a.stdout", "alloc/moved"},
	} {
		t.Run(name, func(t *testing.T) {
			withHarness(t, func(t *testing.T, h *harness) {
				dir, host := filepath.Join(h.dir, "allocs", allocID), t.TempDir()
				victim := filepath.Join(host, "a.stdout")
				if err := os.WriteFile(victim, nil, 0o600); err != nil {
					t.Fatal(err)
				}
				h.machine.Hook(func(op string, _ runtime.TaskID) error {
					if op != fake.OpStart {
						return nil
					}
					path := filepath.Join(dir, tc.replaced)
					return errors.Join(os.Rename(path, filepath.Join(dir, "alloc/moved")),
						os.Symlink(filepath.Join(host, tc.target), path))
				})

				h.run(service(task("a", conf{"stdout": "output"})))

				if got, err := os.ReadFile(victim); err != nil || len(got) > 0 {
					t.Errorf("the node's file has %q (%v), want it empty", got, err)
				}
				if got, err := os.ReadFile(filepath.Join(dir, tc.log)); string(got) != "output\n" {
					t.Errorf("the log has %q (%v), want the task's output", got, err)
				}
			})
		})
	}
}

// A task can remove the shared name of its log. An older agent created no other.
func TestLogSurvivesTheLossOfEitherName(t *testing.T) {
	for _, lost := range []string{"alloc/logs/a.stdout", ".a.stdout"} {
		withHarness(t, func(t *testing.T, h *harness) {
			dir := filepath.Join(h.dir, "allocs", allocID)
			h.run(service(task("a", nil)))
			h.write("a", runtime.Stdout, strings.Repeat("1234567\n", 1024)+"last\n")
			h.kill()
			if err := os.Remove(filepath.Join(dir, lost)); err != nil {
				t.Fatal(err)
			}
			h.open()

			if err := h.runner.TrimStdout(allocID, "a", 100, true); err != nil {
				t.Error(err)
			}
			lines := h.readLines(tasklog.Offsets{}, 1<<20).Lines
			if len(lines) != 512 || string(lines[511].Text) != "last" {
				t.Errorf("without %s: got %d lines, want the last 512", lost, len(lines))
			}
		})
	}
}

package runtime_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/templates"
	"github.com/drover-io/drover/internal/testing/simtime"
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

// withPassword makes the variable app/db have a password, and returns a task that has it as ${PASSWORD}.
func (g *harness) withPassword(password *string, config map[string]any) runtime.Assigned {
	before := g.change
	g.change = func(c *runtime.Config) {
		c.Variables = func(context.Context, *state.Alloc, string, string, bool) ([]templates.Variable, error) {
			return []templates.Variable{{Path: "app/db", Items: map[string]string{"password": *password}}}, nil
		}
		if before != nil {
			before(c)
		}
	}
	t := task("a", config)
	t.Templates = []state.Template{
		template("secrets/env", `PASSWORD={{ (nomadVar "app/db").password }}`, state.ChangeNoop),
	}
	t.Templates[0].Envvars = true
	t.Services = []state.Service{{Name: "web", Checks: []state.ServiceCheck{
		{Name: "login", Type: state.CheckScript, Interval: time.Second, Timeout: time.Second},
	}}}
	return service(t)
}

// The task keeps the old value, and the agent, which has no root, restarts.
func TestLiveCheckOutputIsRedacted(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		g, password := newHarness(t), "canary-old"
		padding := strings.Repeat(".", 300)
		g.change = func(c *runtime.Config) {
			c.Probe = func(runtime.StepInput, state.GroupCheck) runtime.Probe {
				return func(context.Context) (string, string) {
					return state.CheckPassing, "canary-old" + padding + "cana"
				}
			}
		}
		as := g.withPassword(&password, nil)
		g.open()
		defer func() { g.end() }()
		g.run(as)
		for range 2 {
			g.sleep(5 * time.Second)
			got, err := g.r.Checks(allocID)
			if err != nil || len(got) != 1 || got[0].Output != "[redacted]"+padding+"[redacted]" {
				t.Fatalf("the checks are %+v, %v", got, err)
			}
			g.kill()
			password = "another-value"
			g.open()
			g.run(as)
		}
	})
}

// slowImages is a driver whose downloads take a while and then fail.
type slowImages struct{ runtime.Driver }

func (slowImages) EnsureImage(_ context.Context, spec runtime.TaskSpec) (string, error) {
	time.Sleep(time.Second)
	return "", fmt.Errorf("pull %q: %w", spec.Config["image"], runtime.ErrUnavailable)
}

func TestImageNamesAreRedacted(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		g, password := newHarness(t), "canary-4rw8k2nd"
		g.change = func(c *runtime.Config) {
			for name, d := range c.Drivers {
				c.Drivers[name] = slowImages{d}
			}
		}
		as := g.withPassword(&password, map[string]any{"image": "app:${PASSWORD}"})
		g.open()
		defer func() { g.end() }()
		g.run(as)
		g.sleep(1500 * time.Millisecond)
		report := fmt.Sprintf("%+v", g.view(allocID))
		if strings.Contains(report+g.file("alloc.json"), "canary") || strings.Count(report, "app:[redacted]") < 2 {
			t.Errorf("the report is %s", report)
		}
		if got := g.r.Redact("pull app:" + password); got != "pull app:[redacted]" {
			t.Errorf("a driver logs %q", got)
		}
		g.sleep(time.Minute)
		g.stop(allocID)
		g.sleep(time.Minute)
	})
}

// A reboot empties the saved values, and a template with once = true is not rendered again.
func TestRedactionAfterTheValuesWereLost(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		g, password := newHarness(t), "canary-4rw8k2nd"
		as := g.withPassword(&password, nil)
		as.Job.Group(as.Alloc.TaskGroup).Tasks[0].Templates[0].Once = true
		g.open()
		defer func() { g.end() }()
		g.run(as)
		if saved := g.file(".redact/secrets/values"); saved == "" || strings.Contains(saved, password) {
			t.Errorf("the disk has %q", saved)
		}
		g.kill()
		if err := os.Remove(filepath.Join(g.dir, "allocs", allocID, ".redact/secrets/values")); err != nil {
			t.Fatal(err)
		}
		g.open()
		g.run(as)
		g.exit("a", runtime.Exit{Code: 1})
		g.sleep(time.Minute)
		g.wantRunning(1)
		if got := g.r.Redact(password); got != "[redacted]" {
			t.Errorf("got %q", got)
		}
	})
}

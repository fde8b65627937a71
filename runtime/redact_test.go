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

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// TestRedactionOutlivesTheAgent checks that a restarted agent that cannot reach a server still redacts crash reports
// and check results. The values are kept in memory and removed with the allocation.
func TestRedactionOutlivesTheAgent(t *testing.T) {
	need.Root(t)
	const secret = "canary-4rw8k2nd"
	simtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		h.configure = func(c *runtime.Config) {
			c.HoldSecrets = true
			c.Probe = func(runtime.StepInput, state.GroupCheck) runtime.Probe {
				return func(context.Context) (status, output string) {
					return state.CheckCritical, fmt.Sprintf("boot %d refused: %s", c.Boot, secret)
				}
			}
			c.Variables = func(context.Context, *state.Alloc, string, string, bool) ([]templates.Variable, error) {
				if c.Boot > 1 {
					return nil, runtime.ErrUnavailable
				}
				return []templates.Variable{{Path: "app/db", Items: map[string]string{"password": secret}}}, nil
			}
		}
		h.open()
		defer func() { h.stopRunner() }()
		defer h.remove(allocID)
		as := withTemplates(template("secrets/password", `{{ (nomadVar "app/db").password }}`, state.ChangeNoop))
		tasks := as.Job.TaskGroups[1].Tasks
		tasks[0] = withCheck(tasks[0])
		h.run(as)
		h.wantFile("a/secrets/password", secret)
		kept := filepath.Join(h.dir, "allocs", allocID, ".redact/secrets")
		var fs unix.Statfs_t
		if err := unix.Statfs(kept, &fs); err != nil || fs.Type != unix.TMPFS_MAGIC && fs.Type != unix.RAMFS_MAGIC {
			t.Errorf("the values are on a file system of type %#x: %v", fs.Type, err)
		}

		h.reopen()
		synctest.Wait()
		got, err := h.runner.Checks(allocID)
		if err != nil || len(got) != 1 || got[0].Output != "boot 2 refused: [redacted]" {
			t.Errorf("the checks are %+v, %v", got, err)
		}
		h.write("a", runtime.Stderr, "cannot log in with "+secret)
		h.exit("a", runtime.Exit{Code: 1})
		h.wantCrash("a", &state.CrashTail{
			Reason: "exit code 1", ExitCode: 1, Stderr: []string{"cannot log in with [redacted]"},
		})

		h.stop(allocID)
		if _, err := os.Stat(kept); !os.IsNotExist(err) {
			t.Errorf("the values outlive the allocation: %v", err)
		}
	})
}

// withPassword sets the password in the variable app/db and returns an allocation whose task has it as ${PASSWORD}.
func (h *harness) withPassword(password *string, config map[string]any) runtime.Assigned {
	before := h.configure
	h.configure = func(c *runtime.Config) {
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

// TestLiveCheckOutputIsRedacted covers a task that keeps an old value across restarts of an unprivileged agent.
func TestLiveCheckOutputIsRedacted(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		h, password := newHarness(t), "canary-old"
		padding := strings.Repeat(".", 300)
		h.configure = func(c *runtime.Config) {
			c.Probe = func(runtime.StepInput, state.GroupCheck) runtime.Probe {
				return func(context.Context) (string, string) {
					return state.CheckPassing, "canary-old" + padding + "cana"
				}
			}
		}
		as := h.withPassword(&password, nil)
		h.open()
		defer func() { h.stopRunner() }()
		h.run(as)
		for range 2 {
			h.sleep(5 * time.Second)
			got, err := h.runner.Checks(allocID)
			if err != nil || len(got) != 1 || got[0].Output != "[redacted]"+padding+"[redacted]" {
				t.Fatalf("the checks are %+v, %v", got, err)
			}
			h.kill()
			password = "another-value"
			h.open()
			h.run(as)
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
		h, password := newHarness(t), "canary-4rw8k2nd"
		h.configure = func(c *runtime.Config) {
			for name, d := range c.Drivers {
				c.Drivers[name] = slowImages{d}
			}
		}
		as := h.withPassword(&password, map[string]any{"image": "app:${PASSWORD}"})
		h.open()
		defer func() { h.stopRunner() }()
		h.run(as)
		h.sleep(1500 * time.Millisecond)
		report := fmt.Sprintf("%+v", h.view(allocID))
		if strings.Contains(report+h.file("alloc.json"), "canary") || strings.Count(report, "app:[redacted]") < 2 {
			t.Errorf("the report is %s", report)
		}
		if got := h.runner.Redact("pull app:" + password); got != "pull app:[redacted]" {
			t.Errorf("a driver logs %q", got)
		}
		h.sleep(time.Minute)
		h.stop(allocID)
		h.sleep(time.Minute)
	})
}

// TestRedactionAfterTheValuesWereLost covers a reboot that loses the saved values of a template with once = true.
func TestRedactionAfterTheValuesWereLost(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		h, password := newHarness(t), "canary-4rw8k2nd"
		as := h.withPassword(&password, nil)
		as.Job.Group(as.Alloc.TaskGroup).Tasks[0].Templates[0].Once = true
		h.open()
		defer func() { h.stopRunner() }()
		h.run(as)
		if saved := h.file(".redact/secrets/values"); saved == "" || strings.Contains(saved, password) {
			t.Errorf("the disk has %q", saved)
		}
		h.kill()
		if err := os.Remove(filepath.Join(h.dir, "allocs", allocID, ".redact/secrets/values")); err != nil {
			t.Fatal(err)
		}
		h.open()
		h.run(as)
		h.exit("a", runtime.Exit{Code: 1})
		h.sleep(time.Minute)
		h.wantRunning(1)
		if got := h.runner.Redact(password); got != "[redacted]" {
			t.Errorf("got %q", got)
		}
	})
}

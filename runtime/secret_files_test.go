package runtime_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// serveItems restarts the runner with a single variable, "app".
func (h *harness) serveItems(items map[string]string) {
	h.configure = func(c *runtime.Config) {
		c.Variables = func(_ context.Context, _ *state.Alloc, _, path string, _ bool) ([]templates.Variable, error) {
			if path != "app" {
				return nil, nil
			}
			return []templates.Variable{{Path: path, Index: 1, Items: items}}, nil
		}
	}
	h.reopen()
}

func secretTemplate(name, text string) state.Template {
	t := template("secrets/."+name, text, state.ChangeRestart)
	t.Envvars, t.Directory = strings.HasSuffix(name, ".env"), strings.HasSuffix(name, ".files")
	return t
}

func TestSecretDirectory(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		wantNames := func(dir string, want ...string) {
			t.Helper()
			entries, err := os.ReadDir(filepath.Join(h.dir, "allocs", allocID, "a/secrets", dir))
			sameName := func(e os.DirEntry, name string) bool { return e.Name() == name }
			if err != nil || !slices.EqualFunc(entries, want, sameName) {
				t.Errorf("%s has %v (%v), want %q", dir, entries, err, want)
			}
		}

		h.serveItems(map[string]string{"a": "1", "bin:base64": "AP8=", "empty": "", "own": "item"})
		as := withTemplates(template("secrets/d/own", "template", "noop"),
			secretTemplate("all.files", `{{ droverSecretFiles "app" false "./d" }}`),
			secretTemplate("one.files", `{{ droverSecretFiles "app" true "./d" "x/y" "a" "z" "none" }}`),
			secretTemplate("none.files", `{{ droverSecretFiles "none" true "./e" }}`))
		h.run(as)
		wantNames("d", "a", "bin", "empty", "own", "x")
		wantNames("e")
		h.wantFile("a/secrets/d/bin", "\x00\xff")

		// The second version is refused, and the files stay.
		for i, items := range []map[string]string{{"a": "2"}, {"a": "2", "../../local/x": "3"}} {
			h.serveItems(items)
			h.run(granted(as, uint64(20+i)))
			h.sleep(time.Minute)
			h.wantRunning(1)
			wantNames("d", "a", "own", "x")
			wantNames("../local")
			h.wantFile("a/secrets/d/x/y", "2")
			h.wantFile("a/secrets/d/own", "template")
		}
	})
}

func TestSecretEnvironmentWithoutExpansion(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		value := "'\"\n${NOMAD_DC} {{ \\ " + strings.Repeat("<", 20_000)
		h.serveItems(map[string]string{"a-b.c": value, "env": "item", "named": "item", "empty": ""})
		as := withTemplates(
			secretTemplate("s.env", `{{ droverSecretEnv "app" false "s" "P_named" "empty" }}`),
			secretTemplate("t.env", `{{ droverSecretEnvAll "app" false "P_" }}`),
			secretTemplate("o.env", `{{ droverSecretEnv "none" true "o" "UNSET" "x" }}`))
		task := &as.Job.TaskGroups[1].Tasks[0]
		task.ExpandEnv = new(false)
		task.Env = map[string]string{"P_env": "own", "REF": "${secret.s.a-b.c}${secret.o.x}"}
		task.Config = conf{"stdout": "${P_env} $${P_env} ${env.P_env} $${secret.s.env} $${NOMAD_DC}"}
		h.run(as)
		h.wantRunning(1)

		spec, _ := h.machine.Spec(taskA)
		for name, want := range map[string]string{"P_a-b.c": value, "REF": value, "P_env": "own", "P_named": ""} {
			if got, set := spec.Env[name]; !set || got != want {
				t.Errorf("%s = %.40q (set: %t), want %.40q", name, got, set, want)
			}
		}
		if _, set := spec.Env["UNSET"]; set {
			t.Error("a missing optional item is in the environment")
		}
		if got, want := spec.Config["stdout"], "${P_env} $${P_env} own ${secret.s.env} ${NOMAD_DC}"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

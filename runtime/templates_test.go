package runtime_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// fakeValues implements runtime.Values with values that the test sets.
type fakeValues struct {
	mu      sync.Mutex
	all     map[string]string
	err     error
	changed chan struct{}
}

func (v *fakeValues) Read(_ context.Context, _ *state.Alloc, _ string, args ...string) (any, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if s, ok := v.all[args[0]]; ok {
		return s, v.err
	}
	return nil, v.err
}

func (v *fakeValues) Changed() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.changed
}

func (v *fakeValues) set(name, value string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.all[name] = value
	close(v.changed)
	v.changed = make(chan struct{})
}

// withValues runs a test on a node whose templates read fakeValues.
func withValues(t *testing.T, test func(t *testing.T, h *harness, v *fakeValues)) {
	t.Helper()
	simtime.Test(t, func(t *testing.T) {
		v := &fakeValues{all: map[string]string{"a": "1"}, changed: make(chan struct{})}
		h := newHarness(t)
		h.configure = func(c *runtime.Config) { c.Values = v }
		h.open()
		defer func() { h.stopRunner() }()
		test(t, h, v)
	})
}

func template(dest, data, mode string) state.Template {
	return state.Template{DestPath: dest, EmbeddedTmpl: data, ChangeMode: mode, ChangeSignal: "SIGHUP", Perms: "0640",
		Splay: time.Second}
}

func withTemplates(templates ...state.Template) runtime.Assigned {
	t := task("a", nil)
	t.Env = map[string]string{"OWN": "x", "BOTH": "env"}
	t.Templates = templates
	return service(t)
}

// file returns the content of a file of the allocation, or "" if it cannot be read.
func (h *harness) file(path string) string {
	text, err := os.ReadFile(filepath.Join(h.dir, "allocs", allocID, path))
	if err != nil {
		return ""
	}
	return string(text)
}

func (h *harness) wantFile(path, want string) {
	h.t.Helper()
	if got := h.file(path); got != want {
		h.t.Fatalf("%s contains %q, want %q\n%s", path, got, want, describe(h.view(allocID)))
	}
}

// events returns the messages of task a's events of one type.
func (h *harness) events(kind string) (messages []string) {
	for _, e := range h.view(allocID).Tasks["a"].Events {
		if e.Type == kind {
			messages = append(messages, e.Message)
		}
	}
	return messages
}

// TestTemplates checks that templates are rendered to their destinations and into the environment before the task
// starts.
func TestTemplates(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		env := template("secrets/sub/env", "FROM={{ env \"meta.rack\" | toJSON }}\r\n# no\nBOTH='t'\n", "restart")
		env.Envvars = true
		next := template("${NOMAD_ALLOC_DIR}/data/${NOMAD_TASK_NAME}.conf", "", "noop")
		next.SourcePath, next.Perms = "local/first", "600"
		as := withTemplates(env, template("local/first",
			`{{ env "OWN" }} {{ env "NOMAD_TASK_NAME" }} {{ env "node.unique.name" }} {{ env "attr.none" }} ${node.class}`,
			"restart"), next, template("conf/app.conf", "own", "noop"))
		as.Job.TaskGroups[1].Tasks[0].Config = conf{"stdout": "${FROM} ${env.FROM}"}
		h.run(as)
		h.wantRunning(1)
		h.wantFile("a/local/first", "x a n1  ${node.class}")
		h.wantFile("alloc/data/a.conf", "x a n1  ${node.class}")
		h.wantFile("a/conf/app.conf", "own")
		spec, _ := h.machine.Spec(taskA)
		if spec.Env["FROM"] != "r7" || spec.Env["BOTH"] != "t" || spec.Config["stdout"] != "r7 r7" {
			t.Errorf("environment %q, config %v", spec.Env, spec.Config)
		}
		for path, want := range map[string]os.FileMode{"a/local/first": 0o640, "alloc/data/a.conf": 0o600} {
			if info, err := os.Stat(filepath.Join(h.dir, "allocs", allocID, path)); err != nil || info.Mode() != want {
				t.Errorf("%s: %v, %v", path, info, err)
			}
		}
		h.wantEvents(allocID, "a", "Received", "Task Setup", "Template", "Started")
	})
}

// TestTemplateFails checks that a rendering error fails the task and names the template and the cause.
func TestTemplateFails(t *testing.T) {
	strict := template("local/a", `{{ (parseJSON "{}").b }}`, "restart")
	strict.ErrMissingKey = true
	env := template("local/a", "no variable", "restart")
	env.Envvars = true
	for want, tpl := range map[string]state.Template{
		`template local/a: line 1: <mustEnv "X">: error calling mustEnv: X is not set`: template("local/a",
			`{{ mustEnv "X" }}`, "restart"),
		"map has no entry for key":            strict,
		"lines must have the form NAME=value": env,
		"must be within the task directory":   template("local/${OWN}/${env.UP}", "x", "restart"),
	} {
		withHarness(t, func(t *testing.T, h *harness) {
			as := withTemplates(tpl)
			as.Job.TaskGroups[1].Tasks[0].Env["UP"] = "../../../../x"
			h.run(as)
			a := h.wantStatus(allocID, state.ClientFailed)
			if got := describe(a); !strings.Contains(got, want) {
				t.Errorf("got %s\nwant %s", got, want)
			}
		})
	}
}

// TestTemplateChanges checks that a running task is notified of a change once, according to the change_mode.
func TestTemplateChanges(t *testing.T) {
	const text, start = `{{ env "a" }} {{ sprig_uuidv4 }}`, "Started: task started"
	script := template("local/f", text, "script")
	script.ChangeScript = &state.TemplateScript{Command: "echo", Args: []string{"hi"}, Timeout: time.Second}
	broken := template("local/f", text, "script")
	broken.ChangeScript = &state.TemplateScript{Command: "exit", Args: []string{"3"}, Timeout: time.Second}
	fatal := broken
	fatal.ChangeScript = &state.TemplateScript{Command: "sleep", Args: []string{"1h"}, Timeout: time.Second,
		FailOnError: true}
	first := script
	first.ChangeScript = &state.TemplateScript{Command: "echo", Timeout: time.Second, RunOnFirstRender: true}
	once := template("local/f", text, "restart")
	once.Once = true
	for name, c := range map[string]struct {
		tpl          state.Template
		before, then string // last events
		starts       int
		same         bool
	}{
		"restart": {template("local/f", text, "restart"), start, start, 2, false},
		"signal":  {template("local/f", text, "signal"), start, "Signaling: local/f changed, sent SIGHUP", 1, false},
		"noop": {template("local/f", text, "noop"), start, "Template: rendered local/f again; the task is not notified",
			1,
			false},
		"once":   {once, start, start, 1, true},
		"script": {script, start, "Template: local/f changed, ran echo", 1, false},
		"bad script": {broken, start, "Template: local/f changed, but its change_script exit failed: exit code 3",
			1, false},
		"fatal script": {fatal, start, "Not Restarting: fail_on_error is set for its change_script", 1, false},
		"first script": {first, "Template: local/f changed, ran echo", "Template: local/f changed, ran echo", 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			withValues(t, func(t *testing.T, h *harness, v *fakeValues) {
				last := func() string {
					events := h.view(allocID).Tasks["a"].Events
					e := events[len(events)-1]
					return e.Type + ": " + e.Message
				}
				h.run(withTemplates(c.tpl))
				h.sleep(time.Minute)
				before := h.file("a/local/f")
				if got := last(); got != c.before || !strings.HasPrefix(before, "1 ") {
					t.Fatalf("at first %q, %q, want %q", before, got, c.before)
				}
				v.set("b", "of no interest")
				h.sleep(time.Minute)
				if got := h.file("a/local/f"); got != before {
					t.Fatalf("rendered again without a reason: %q", got)
				}
				v.set("a", "2")
				h.sleep(time.Minute)
				if c.tpl.ChangeMode == state.ChangeRestart {
					h.run(granted(withTemplates(c.tpl), 20))
					h.sleep(time.Minute)
				}
				h.reopen()
				h.sleep(time.Minute)
				after := h.file("a/local/f")
				if name == "fatal script" {
					h.wantStatus(allocID, state.ClientFailed)
				} else {
					h.wantRunning(1)
				}
				events := h.view(allocID).Tasks["a"].Events
				if got := describe(h.view(allocID)); !strings.Contains(got, c.then) || (after == before) != c.same {
					t.Errorf("from %q to %q, want %q in %s", before, after, c.then, got)
				}
				starts := 0
				for _, e := range events {
					if e.Type == runtime.EventStarted {
						starts++
					}
				}
				if starts != c.starts {
					t.Errorf("started %d times, want %d:\n%s", starts, c.starts, describe(h.view(allocID)))
				}
			})
		})
	}
}

// TestTemplateRestarts checks that a restarted task keeps its files, unless they are missing or render_templates is
// set.
func TestTemplateRestarts(t *testing.T) {
	for _, rerender := range []bool{false, true} {
		withValues(t, func(t *testing.T, h *harness, v *fakeValues) {
			as := withTemplates(template("local/f", `{{ env "a" }} {{ sprig_uuidv4 }}`, "restart"),
				template("secrets/g", "g", "noop"))
			as.Job.TaskGroups[1].Tasks[0].RestartPolicy = state.RestartPolicy{Attempts: 9, Interval: time.Hour,
				Delay: time.Second, Mode: state.RestartModeFail, RenderTemplates: rerender}
			h.run(as)
			first := h.file("a/local/f")
			if err := os.Remove(filepath.Join(h.dir, "allocs", allocID, "a/secrets/g")); err != nil {
				t.Fatal(err)
			}
			if err := h.machine.Exit(taskA, runtime.Exit{Code: 1}); err != nil {
				t.Fatal(err)
			}
			h.sleep(time.Minute)
			h.wantRunning(1)
			h.wantFile("a/secrets/g", "g")
			if got := h.file("a/local/f"); (got != first) != rerender {
				t.Errorf("render_templates = %v: from %q to %q", rerender, first, got)
			}
		})
	}
}

// TestTemplateWaitsForValues checks that a task waits for unavailable values regardless of its restart policy.
func TestTemplateWaitsForValues(t *testing.T) {
	withValues(t, func(t *testing.T, h *harness, v *fakeValues) {
		v.err = fmt.Errorf("no server is reachable: %w", runtime.ErrUnavailable)
		env := template("secrets/env", "A={{ env \"a\" }}", "restart")
		env.Envvars = true
		h.run(withTemplates(env))
		h.sleep(time.Hour)
		h.wantRunning(0)
		if got := h.events(runtime.EventTemplate); len(got) != 1 ||
			!strings.Contains(got[0], "no server is reachable") {
			t.Errorf("events = %q", got)
		}
		v.mu.Lock()
		v.err = nil
		v.mu.Unlock()
		h.sleep(time.Minute)
		h.wantRunning(1)
		file := filepath.Join(h.dir, "allocs", allocID, "a/secrets/env")
		if err := errors.Join(os.WriteFile(file, []byte("no variable"), 0o600),
			h.machine.Exit(taskA, runtime.Exit{Code: 1})); err != nil {
			t.Fatal(err)
		}
		h.sleep(time.Minute)
		h.wantRunning(1)
		h.wantFile("a/secrets/env", "A=1")
	})
}

// TestTemplateCrash checks that the task is notified even if the agent dies between the change and the notification.
func TestTemplateCrash(t *testing.T) {
	for at := range 6 {
		withValues(t, func(t *testing.T, h *harness, v *fakeValues) {
			h.run(withTemplates(template("local/f", `{{ env "a" }}`, "signal")))
			h.wantFile("a/local/f", "1")
			signals := 0
			h.machine.Hook(func(op string, _ runtime.TaskID) error {
				if op == "after "+fake.OpSignal {
					signals++
				}
				return nil
			})
			v.set("a", "2")
			time.Sleep(time.Duration(at) * 200 * time.Millisecond) // within the splay
			h.reopen()
			h.sleep(time.Minute)
			h.wantFile("a/local/f", "2")
			if signals == 0 || signals > 2 {
				t.Errorf("killed after %d ms: the task was signaled %d times", at*200, signals)
			}
		})
	}
}

// TestTemplateWaits checks that changes in quick succession are coalesced.
func TestTemplateWaits(t *testing.T) {
	withValues(t, func(t *testing.T, h *harness, v *fakeValues) {
		tpl := template("local/f", `{{ env "a" }}`, "signal")
		tpl.Wait = &state.TemplateQuiescence{Min: 10 * time.Second, Max: 25 * time.Second}
		h.run(withTemplates(tpl))
		for i := range 5 {
			v.set("a", fmt.Sprint(i+2))
			h.sleep(6 * time.Second)
			if want := map[bool]string{true: "1", false: "6"}[i < 4]; i != 4 && h.file("a/local/f") != want {
				t.Errorf("after %d changes the file contains %q", i+1, h.file("a/local/f"))
			}
		}
		h.sleep(time.Minute)
		h.wantFile("a/local/f", "6")
		if n := len(h.events(runtime.EventSignaling)); n > 2 {
			t.Errorf("signaled %d times", n)
		}
	})
}

// TestTemplateLinks checks that a task's symbolic links cannot redirect the agent's writes.
func TestTemplateLinks(t *testing.T) {
	withValues(t, func(t *testing.T, h *harness, v *fakeValues) {
		outside := t.TempDir()
		h.run(withTemplates(template("local/d/f", `{{ env "a" }}`, "noop"), template("local/g", `{{ env "a" }}`, "noop")))
		local := filepath.Join(h.dir, "allocs", allocID, "a/local")
		victim := filepath.Join(outside, "f")
		for _, err := range []error{os.WriteFile(victim, []byte("mine"), 0o600), os.RemoveAll(local + "/d"),
			os.Symlink(outside, local+"/d"), os.Remove(local + "/g"), os.Symlink(victim, local+"/g")} {
			if err != nil {
				t.Fatal(err)
			}
		}
		v.set("a", "2")
		h.sleep(time.Minute)
		if text, err := os.ReadFile(victim); err != nil || string(text) != "mine" {
			t.Errorf("the file outside contains %q, %v", text, err)
		}
		if got := h.events(runtime.EventTemplate); !strings.Contains(strings.Join(got, "\n"),
			"keeping the existing files") {
			t.Errorf("no event reports the failure: %q", got)
		}
	})
}

// TestNodeChanged checks that templates follow changes of the node's metadata.
func TestNodeChanged(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		h := newHarness(t)
		rack := "r1"
		h.configure = func(c *runtime.Config) {
			c.Node = func() *state.Node { return &state.Node{Meta: map[string]string{"rack": rack}} }
		}
		h.open()
		defer func() { h.stopRunner() }()
		h.run(withTemplates(template("local/f", `{{ env "meta.rack" }}`, "noop")))
		h.wantFile("a/local/f", "r1")
		rack = "r2"
		h.runner.NodeChanged()
		h.sleep(time.Minute)
		h.wantFile("a/local/f", "r2")
	})
}

// TestOwnerOfFiles checks that a private file belongs to the task's user, also after it is rendered again.
func TestOwnerOfFiles(t *testing.T) {
	need.Root(t)
	withValues(t, func(t *testing.T, h *harness, v *fakeValues) {
		root := 0
		mine := template("local/f", `{{ env "a" }}`, "noop")
		roots := template("secrets/r", "x", "noop")
		mine.Perms, roots.Uid = "0600", &root
		h.run(withTemplates(mine, roots))
		spec, _ := h.machine.Spec(taskA)
		if err := os.Chmod(h.dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := runtime.Give(spec, 1000, 1001); err != nil {
			t.Fatal(err)
		}
		v.set("a", "2")
		h.sleep(time.Minute)
		h.wantFile("a/local/f", "2")
		for path, want := range map[string]uint32{"a/local/f": 1000, "a/secrets/r": 0} {
			info, err := os.Stat(filepath.Join(h.dir, "allocs", allocID, path))
			if err != nil || info.Sys().(*syscall.Stat_t).Uid != want {
				t.Errorf("%s: %+v, %v", path, info, err)
			}
		}
	})
}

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

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/fake"
	"github.com/drover-io/drover/state"
)

// fakeValues are values that a test changes.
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

// templated is a machine whose templates read values that the test changes.
func templated(t *testing.T, test func(t *testing.T, g *harness, v *fakeValues)) {
	t.Helper()
	simtime.Test(t, func(t *testing.T) {
		v := &fakeValues{all: map[string]string{"a": "1"}, changed: make(chan struct{})}
		g := newHarness(t)
		g.change = func(c *runtime.Config) { c.Values = v }
		g.open()
		defer func() { g.end() }()
		test(t, g, v)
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

// file reads a file of the allocation; "" when there is none.
func (g *harness) file(path string) string {
	text, err := os.ReadFile(filepath.Join(g.dir, "allocs", allocID, path))
	if err != nil {
		return ""
	}
	return string(text)
}

func (g *harness) wantFile(path, want string) {
	g.t.Helper()
	if got := g.file(path); got != want {
		g.t.Fatalf("%s holds %q, want %q\n%s", path, got, want, describe(g.view(allocID)))
	}
}

// events are the messages of a kind that the task has.
func (g *harness) events(kind string) (messages []string) {
	for _, e := range g.view(allocID).Tasks["a"].Events {
		if e.Type == kind {
			messages = append(messages, e.Message)
		}
	}
	return messages
}

// TestTemplates: a task finds its files when it starts, where its job wants them, and what they say in its environment.
func TestTemplates(t *testing.T) {
	bubble(t, func(t *testing.T, g *harness) {
		env := template("secrets/sub/env", "FROM={{ env \"meta.rack\" | toJSON }}\r\n# no\nBOTH='t'\n", "restart")
		env.Envvars = true
		next := template("${NOMAD_ALLOC_DIR}/data/${NOMAD_TASK_NAME}.conf", "", "noop")
		next.SourcePath, next.Perms = "local/first", "600"
		as := withTemplates(env, template("local/first",
			`{{ env "OWN" }} {{ env "NOMAD_TASK_NAME" }} {{ env "node.unique.name" }} {{ env "attr.none" }} ${node.class}`,
			"restart"), next, template("conf/app.conf", "own", "noop"))
		as.Job.TaskGroups[1].Tasks[0].Config = conf{"stdout": "${FROM} ${env.FROM}"}
		g.run(as)
		g.wantRunning(1)
		g.wantFile("a/local/first", "x a n1  ${node.class}")
		g.wantFile("alloc/data/a.conf", "x a n1  ${node.class}")
		g.wantFile("a/conf/app.conf", "own")
		spec, _ := g.m.Spec(taskA)
		if spec.Env["FROM"] != "r7" || spec.Env["BOTH"] != "t" || spec.Config["stdout"] != "r7 r7" {
			t.Errorf("environment %q, config %v", spec.Env, spec.Config)
		}
		for path, want := range map[string]os.FileMode{"a/local/first": 0o640, "alloc/data/a.conf": 0o600} {
			if info, err := os.Stat(filepath.Join(g.dir, "allocs", allocID, path)); err != nil || info.Mode() != want {
				t.Errorf("%s: %v, %v", path, info, err)
			}
		}
		g.wantEvents(allocID, "a", "Received", "Task Setup", "Template", "Started")
	})
}

// TestTemplateFails: what cannot be rendered here fails the task, and says which template and why.
func TestTemplateFails(t *testing.T) {
	strict := template("local/a", `{{ (parseJSON "{}").b }}`, "restart")
	strict.ErrMissingKey = true
	env := template("local/a", "no variable", "restart")
	env.Envvars = true
	for want, tpl := range map[string]state.Template{
		`template local/a: line 1: <mustEnv "X">: error calling mustEnv: X is not set`: template("local/a",
			`{{ mustEnv "X" }}`, "restart"),
		"map has no entry for key": strict,
		"lines must be NAME=value": env,
		"must be in the task's":    template("local/${OWN}/${env.UP}", "x", "restart"),
	} {
		bubble(t, func(t *testing.T, g *harness) {
			as := withTemplates(tpl)
			as.Job.TaskGroups[1].Tasks[0].Env["UP"] = "../../../../x"
			g.run(as)
			a := g.wantStatus(allocID, state.ClientFailed)
			if got := describe(a); !strings.Contains(got, want) {
				t.Errorf("got %s\nwant %s", got, want)
			}
		})
	}
}

// TestTemplateChanges: a running task is told of a change in the way that its template says, once.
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
		"noop": {template("local/f", text, "noop"), start, "Template: rendered local/f again; the task is not told", 1,
			false},
		"once":   {once, start, start, 1, true},
		"script": {script, start, "Template: local/f changed, ran echo", 1, false},
		"bad script": {broken, start, "Template: local/f changed, but its change_script exit failed: it exited with 3",
			1, false},
		"fatal script": {fatal, start, "Not Restarting: fail_on_error is set for its change_script", 1, false},
		"first script": {first, "Template: local/f changed, ran echo", "Template: local/f changed, ran echo", 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			templated(t, func(t *testing.T, g *harness, v *fakeValues) {
				last := func() string {
					events := g.view(allocID).Tasks["a"].Events
					e := events[len(events)-1]
					return e.Type + ": " + e.Message
				}
				g.run(withTemplates(c.tpl))
				g.sleep(time.Minute)
				before := g.file("a/local/f")
				if got := last(); got != c.before || !strings.HasPrefix(before, "1 ") {
					t.Fatalf("at first %q, %q, want %q", before, got, c.before)
				}
				v.set("b", "of no interest")
				g.sleep(time.Minute)
				if got := g.file("a/local/f"); got != before {
					t.Fatalf("rendered again without a reason: %q", got)
				}
				v.set("a", "2")
				g.sleep(time.Minute)
				g.reopen()
				g.sleep(time.Minute)
				after := g.file("a/local/f")
				if name == "fatal script" {
					g.wantStatus(allocID, state.ClientFailed)
				} else {
					g.wantRunning(1)
				}
				events := g.view(allocID).Tasks["a"].Events
				if got := describe(g.view(allocID)); !strings.Contains(got, c.then) || (after == before) != c.same {
					t.Errorf("from %q to %q, want %q in %s", before, after, c.then, got)
				}
				starts := 0
				for _, e := range events {
					if e.Type == runtime.EventStarted {
						starts++
					}
				}
				if starts != c.starts {
					t.Errorf("started %d times, want %d:\n%s", starts, c.starts, describe(g.view(allocID)))
				}
			})
		})
	}
}

// TestTemplateRestarts: a task that starts over keeps its files, unless it has none or its policy wants new ones.
func TestTemplateRestarts(t *testing.T) {
	for _, again := range []bool{false, true} {
		templated(t, func(t *testing.T, g *harness, v *fakeValues) {
			as := withTemplates(template("local/f", `{{ env "a" }} {{ sprig_uuidv4 }}`, "restart"),
				template("secrets/g", "g", "noop"))
			as.Job.TaskGroups[1].Tasks[0].RestartPolicy = state.RestartPolicy{Attempts: 9, Interval: time.Hour,
				Delay: time.Second, Mode: state.RestartModeFail, RenderTemplates: again}
			g.run(as)
			first := g.file("a/local/f")
			if err := os.Remove(filepath.Join(g.dir, "allocs", allocID, "a/secrets/g")); err != nil {
				t.Fatal(err)
			}
			if err := g.m.Exit(taskA, runtime.Exit{Code: 1}); err != nil {
				t.Fatal(err)
			}
			g.sleep(time.Minute)
			g.wantRunning(1)
			g.wantFile("a/secrets/g", "g")
			if got := g.file("a/local/f"); (got != first) != again {
				t.Errorf("render_templates = %v: from %q to %q", again, first, got)
			}
		})
	}
}

// TestTemplateWaitsForValues: what cannot be answered yet is waited for, whatever the restart policy allows.
func TestTemplateWaitsForValues(t *testing.T) {
	templated(t, func(t *testing.T, g *harness, v *fakeValues) {
		v.err = fmt.Errorf("no server answers: %w", runtime.ErrUnavailable)
		env := template("secrets/env", "A={{ env \"a\" }}", "restart")
		env.Envvars = true
		g.run(withTemplates(env))
		g.sleep(time.Hour)
		g.wantRunning(0)
		if got := g.events(runtime.EventTemplate); len(got) != 1 || !strings.Contains(got[0], "no server answers") {
			t.Errorf("it says %q", got)
		}
		v.mu.Lock()
		v.err = nil
		v.mu.Unlock()
		g.sleep(time.Minute)
		g.wantRunning(1)
		file := filepath.Join(g.dir, "allocs", allocID, "a/secrets/env")
		if err := errors.Join(os.WriteFile(file, []byte("no variable"), 0o600),
			g.m.Exit(taskA, runtime.Exit{Code: 1})); err != nil {
			t.Fatal(err)
		}
		g.sleep(time.Minute)
		g.wantRunning(1)
		g.wantFile("a/secrets/env", "A=1")
	})
}

// TestTemplateCrash: an agent that dies anywhere between a change and the word to the task tells it after all.
func TestTemplateCrash(t *testing.T) {
	for at := range 6 {
		templated(t, func(t *testing.T, g *harness, v *fakeValues) {
			g.run(withTemplates(template("local/f", `{{ env "a" }}`, "signal")))
			g.wantFile("a/local/f", "1")
			heard := 0
			g.m.Hook(func(op string, _ runtime.TaskID) error {
				if op == "after "+fake.OpSignal {
					heard++
				}
				return nil
			})
			v.set("a", "2")
			time.Sleep(time.Duration(at) * 200 * time.Millisecond) // within the splay
			g.reopen()
			g.sleep(time.Minute)
			g.wantFile("a/local/f", "2")
			if heard == 0 || heard > 2 {
				t.Errorf("killed after %d ms: the task was signaled %d times", at*200, heard)
			}
		})
	}
}

// TestTemplateWaits: changes that follow each other are one.
func TestTemplateWaits(t *testing.T) {
	templated(t, func(t *testing.T, g *harness, v *fakeValues) {
		tpl := template("local/f", `{{ env "a" }}`, "signal")
		tpl.Wait = &state.TemplateQuiescence{Min: 10 * time.Second, Max: 25 * time.Second}
		g.run(withTemplates(tpl))
		for i := range 5 {
			v.set("a", fmt.Sprint(i+2))
			g.sleep(6 * time.Second)
			if want := map[bool]string{true: "1", false: "6"}[i < 4]; i != 4 && g.file("a/local/f") != want {
				t.Errorf("after %d changes it holds %q", i+1, g.file("a/local/f"))
			}
		}
		g.sleep(time.Minute)
		g.wantFile("a/local/f", "6")
		if n := len(g.events(runtime.EventSignaling)); n > 2 {
			t.Errorf("signaled %d times", n)
		}
	})
}

// TestTemplateLinks: a task that is root in its container cannot have the agent write elsewhere.
func TestTemplateLinks(t *testing.T) {
	templated(t, func(t *testing.T, g *harness, v *fakeValues) {
		outside := t.TempDir()
		g.run(withTemplates(template("local/d/f", `{{ env "a" }}`, "noop"), template("local/g", `{{ env "a" }}`, "noop")))
		local := filepath.Join(g.dir, "allocs", allocID, "a/local")
		victim := filepath.Join(outside, "f")
		for _, err := range []error{os.WriteFile(victim, []byte("mine"), 0o600), os.RemoveAll(local + "/d"),
			os.Symlink(outside, local+"/d"), os.Remove(local + "/g"), os.Symlink(victim, local+"/g")} {
			if err != nil {
				t.Fatal(err)
			}
		}
		v.set("a", "2")
		g.sleep(time.Minute)
		if text, err := os.ReadFile(victim); err != nil || string(text) != "mine" {
			t.Errorf("outside there is %q, %v", text, err)
		}
		if got := g.events(runtime.EventTemplate); !strings.Contains(strings.Join(got, "\n"), "stay as they are") {
			t.Errorf("it is not said: %q", got)
		}
	})
}

// TestNodeChanged: what a node says of itself may change while its tasks run.
func TestNodeChanged(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		g := newHarness(t)
		rack := "r1"
		g.change = func(c *runtime.Config) {
			c.Node = func() *state.Node { return &state.Node{Meta: map[string]string{"rack": rack}} }
		}
		g.open()
		defer func() { g.end() }()
		g.run(withTemplates(template("local/f", `{{ env "meta.rack" }}`, "noop")))
		g.wantFile("a/local/f", "r1")
		rack = "r2"
		g.r.NodeChanged()
		g.sleep(time.Minute)
		g.wantFile("a/local/f", "r2")
	})
}

// TestOwnerOfFiles: a file that only its owner may read belongs to the task's user, also after a change.
func TestOwnerOfFiles(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to give files away")
	}
	templated(t, func(t *testing.T, g *harness, v *fakeValues) {
		root := 0
		mine := template("local/f", `{{ env "a" }}`, "noop")
		roots := template("secrets/r", "x", "noop")
		mine.Perms, roots.Uid = "0600", &root
		g.run(withTemplates(mine, roots))
		spec, _ := g.m.Spec(taskA)
		if err := os.Chmod(g.dir, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := runtime.Give(spec, 1000, 1001); err != nil {
			t.Fatal(err)
		}
		v.set("a", "2")
		g.sleep(time.Minute)
		g.wantFile("a/local/f", "2")
		for path, want := range map[string]uint32{"a/local/f": 1000, "a/secrets/r": 0} {
			info, err := os.Stat(filepath.Join(g.dir, "allocs", allocID, path))
			if err != nil || info.Sys().(*syscall.Stat_t).Uid != want {
				t.Errorf("%s: %+v, %v", path, info, err)
			}
		}
	})
}

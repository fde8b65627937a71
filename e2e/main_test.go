package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/image"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// binaries are what the tests run.
type binaries struct{ drover, hello, refusal string }

// env is set once by TestMain, before any test.
var env binaries

// together is how many clusters there are at a time, however many cores: they wait more than they work.
const together = "3"

func TestMain(m *testing.M) {
	if err := testbed.Main(true); err != nil {
		env.refusal = err.Error()
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "drover-e2e-bin-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	env.drover = os.Getenv("DROVER_BIN")
	env.hello = os.Getenv("HELLO_BIN")
	for path, pkg := range map[*string]string{&env.drover: "../cmd/drover", &env.hello: "../examples/hello"} {
		if *path != "" || env.refusal != "" {
			continue
		}
		*path = filepath.Join(dir, filepath.Base(pkg))
		build := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", *path, pkg)
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := build.CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "build %s: %v\n%s", pkg, err, out)
			return 1
		}
	}
	if err := flag.Set("test.parallel", together); err != nil { // -parallel is read after this, and has the last word
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return m.Run()
}

// form makes a cluster and waits until it is whole. The test's end ends it and fails when something of it is left.
func form(t *testing.T, o testbed.Options) *testbed.Testbed {
	t.Helper()
	if !testbed.Inside() {
		t.Skip("needs the right to make namespaces (root, or user namespaces):", env.refusal)
	}
	if o.Driver == testbed.DriverContainerd && testbed.OuterUID() != 0 {
		t.Skip("containers need root")
	}
	dir, err := os.MkdirTemp("", "drover-e2e-") // short: a socket's path has 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	o.Dir, o.Drover = dir, env.drover
	h, err := testbed.New(o)
	if err != nil {
		t.Fatal(errors.Join(err, testbed.RemoveTraces(dir), os.RemoveAll(dir)))
	}
	t.Cleanup(func() {
		for _, n := range h.Nodes { // agents survive them, so nothing else would tell
			text, _ := os.ReadFile(filepath.Join(n.Dir, "agent.log"))
			if _, rest, found := strings.Cut(string(text), "panic in a handler"); found {
				t.Errorf("%s: panic in a handler%.2000s", n.Name, rest)
			}
		}
		if t.Failed() {
			showLogs(t, dir)
		}
		if err := h.Destroy(); err != nil {
			t.Error("destroy the cluster:", err)
		}
		for _, left := range h.Leftovers() {
			t.Error("left behind:", left)
		}
		t.Logf("its nodes took %.1f s of processor time", h.Wire.Used().Seconds())
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	if _, err := h.WaitReady(t.Context(), time.Minute); err != nil {
		t.Fatal("form a cluster:", err)
	}
	return h
}

// chapter is a part of what is told of one cluster.
type chapter struct {
	name string
	tell func(*testing.T)
}

// inTurn tells the chapters of a story. Each builds on those before it.
func inTurn(t *testing.T, chapters []chapter) {
	t.Helper()
	for _, c := range chapters {
		if !t.Run(c.name, c.tell) {
			t.FailNow()
		}
	}
}

// showLogs quotes what the agents said last.
func showLogs(t *testing.T, dir string) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dir, "*", "agent.log"))
	if err != nil {
		return
	}
	for _, path := range logs {
		text, err := os.ReadFile(path)
		if err != nil {
			continue
		}
		var lines []string
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, "[WARN]") || strings.Contains(line, "[ERROR]") ||
				strings.Contains(line, "[INFO]  drover.client") {
				lines = append(lines, line)
			}
		}
		t.Logf("the end of what %s warns of:\n%s", path, strings.Join(lines[max(0, len(lines)-15):], ""))
	}
}

// busy is how many times longer things may take than on an idle machine: others may use this one.
const busy = 4

// eventually waits for a condition of the real world. The timeout is an idle machine's.
func eventually(t *testing.T, timeout time.Duration, what string, check func(context.Context) error) time.Duration {
	t.Helper()
	took, err := waitfor.True(t.Context(), busy*timeout, 25*time.Millisecond, check)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	return took
}

// command runs the command line against a node and checks its exit code.
func command(t *testing.T, n *testbed.Node, wantCode int, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := n.Drover(ctx, args...)
	code := 0
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		code = exit.ExitCode()
	} else if err != nil {
		t.Fatalf("drover %s: %v", strings.Join(args, " "), err)
	}
	if code != wantCode {
		t.Fatalf("drover %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, wantCode, out)
	}
	return out
}

// says fails unless a text has all the words, in any case.
func says(t *testing.T, text string, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(strings.ToLower(text), strings.ToLower(w)) {
			t.Errorf("%q is not said in:\n%s", w, text)
		}
	}
}

// jobFile writes a job file beside the cluster's disks.
func jobFile(t *testing.T, text string) string {
	t.Helper()
	f, err := os.CreateTemp(t.TempDir(), "*.nomad.hcl")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString(text); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	return f.Name()
}

// work describes a job of allocations of hello.
type work struct {
	id     string
	kind   string // "" means service
	copies int
	image  string // "" runs the plain program
	node   string // where all allocations must be; "" for anywhere
	group  string // further text of the group
	task   string // further text of the task
	config string // further text of the task's config; with one, the plain program is not named
	env    map[string]string
}

func (w work) file(t *testing.T) string {
	t.Helper()
	if w.kind == "" {
		w.kind = "service"
	}
	driver, config := "exec", w.config
	switch {
	case w.image != "":
		driver, config = "docker", fmt.Sprintf("image = %q\n%s", "file://"+w.image, w.config)
	case w.config == "":
		config = fmt.Sprintf("command = %q", env.hello)
	}
	if w.node != "" {
		w.group += fmt.Sprintf("\nconstraint {\n  attribute = \"${node.unique.name}\"\n  value = %q\n}\n",
			w.node)
	}
	vars := ""
	for k, v := range w.env {
		vars += fmt.Sprintf("%s = %q\n", k, v)
	}
	return jobFile(t, fmt.Sprintf(`job %q {
  type = %q
  group "g" {
    count = %d
    network {
      port "http" {}
    }
    %s
    task "t" {
      driver = %q
      config {
        %s
      }
      env {
        HELLO_NODE = "${node.unique.name}"
        %s
      }
      resources {
        cpu    = 20
        memory = 48
      }
      %s
    }
  }
}
`, w.id, w.kind, w.copies, w.group, driver, config, vars, w.task))
}

// never is the text of a group whose tasks are started once and placed once.
const never = `restart {
      attempts = 0
      mode     = "fail"
    }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    `

// helloImage builds the image of hello.
func helloImage(t *testing.T) string {
	t.Helper()
	img, err := image.Build(env.hello, image.Config{})
	if err != nil {
		t.Fatal(err)
	}
	tar := filepath.Join(t.TempDir(), "hello.tar")
	if err := image.WriteTar(img, tar, "example.test/hello:1"); err != nil {
		t.Fatal(err)
	}
	return tar
}

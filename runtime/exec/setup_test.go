package exec

import (
	"errors"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/internal/testing/need"
	"github.com/drover-io/drover/internal/testing/tier"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

const nobody = 65534

func TestConfigErrors(t *testing.T) {
	for name, c := range map[string]struct {
		block map[string]any
		want  string
	}{
		"nothing": {nil, "config.command: missing"},
		"blank":   {map[string]any{"command": " "}, "config.command: missing"},
		"typo":    {map[string]any{"comand": "x"}, `config.comand: unknown key; did you mean "command"?`},
		"unknown": {map[string]any{"command": "x", "flake": "y"},
			"config.flake: unknown key; the exec driver supports args, command, work_dir"},
		"image": {map[string]any{"command": "x", "image": "y"},
			`config.image: the exec driver runs programs installed on the node; to run a container, set driver = "docker"`},
		"relative work_dir": {map[string]any{"command": "x", "work_dir": "app"},
			"config.work_dir: must be an absolute path"},
		"number": {map[string]any{"command": []any{"x"}}, "config.command: must be a string, not a list"},
		"args":   {map[string]any{"command": "x", "args": "y"}, `config.args: must be a list of strings, not "y"`},
		"arg":    {map[string]any{"command": "x", "args": []any{"a", []any{}}}, "element 2 must be a string"},
		"NUL in args": {map[string]any{"command": "x", "args": []any{"a\x00b"}},
			"config.args[0]: contains a NUL byte"},
		"NUL in command": {map[string]any{"command": "\x00"}, "config.command: contains a NUL byte"},
	} {
		_, err := taskconfig.DecodeExec(c.block)
		if err == nil || !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", name, err, c.want)
		}
		if n := len(taskconfig.CheckExec(c.block)); n != 1 && name != "typo" {
			t.Errorf("%s: got %d problems", name, n)
		}
	}
	got, err := taskconfig.DecodeExec(map[string]any{"command": "x", "args": []any{"a", 1, int64(2), 1e6, 0.5, true}})
	if diff := cmp.Diff([]string{"a", "1", "2", "1000000", "0.5", "true"}, got.Args); err != nil || diff != "" {
		t.Errorf("got %v %s", err, diff)
	}
}

func TestFindCommand(t *testing.T) {
	dir := t.TempDir()
	local := filepath.Join(dir, "local")
	for path, mode := range map[string]os.FileMode{"local/tool": 0o755, "local/both": 0o755, "bin/both": 0o755,
		"bin/plain": 0o644,
		"top":       0o755, "local/shadow": 0o644, "bin/shadow": 0o755} {
		path = filepath.Join(dir, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	env := []string{"A=b", "PATH=relative:" + filepath.Join(dir, "bin")}
	for command, want := range map[string]string{
		"tool":            "local/tool",
		"both":            "local/both",
		"shadow":          "bin/shadow",
		"top":             "top",
		"./top":           "top",
		"local/tool":      "local/tool",
		"bin/both":        "bin/both",
		dir + "/bin/both": "bin/both",
	} {
		got, err := findCommand(command, dir, local, env)
		if err != nil || got != filepath.Join(dir, want) {
			t.Errorf("%s: got %s, %v, want %s", command, got, err, want)
		}
	}
	for command, want := range map[string]string{
		"plain": "plain is not executable (mode -rw-r--r--); run chmod +x on it",
		"absent": `command "absent" not found in the task's directories or its PATH ` + filepath.Join(dir,
			"bin"),
		"./absent":      `command "./absent" not found in the task's directories:`,
		dir:             "is a directory",
		"/dev/null":     "not a regular file",
		dir + "/absent": "does not exist",
	} {
		_, err := findCommand(command, dir, local, env)
		if !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", command, err, want)
		}
	}
}

func TestExecveErrors(t *testing.T) {
	forEachIsolation(t, func(fx *fixture) {
		spec := fx.spec("")
		for name, c := range map[string]struct{ text, want string }{
			"no-format":      {"\x7fELF nonsense", "not an executable for this node's platform"},
			"no-interpreter": {"#!/no/such/shell\n", "its interpreter"},
		} {
			if err := os.WriteFile(filepath.Join(spec.Dirs.Local, name), []byte(c.text), 0o755); err != nil {
				fx.Fatal(err)
			}
			spec.Config = map[string]any{"command": name}
			_, err := fx.driver.Start(fx.ctx(), spec)
			if !errors.Is(err, runtime.ErrNotRetryable) || !strings.Contains(err.Error(), c.want) {
				fx.Errorf("%s: got %v, want %s", name, err, c.want)
			}
			fx.remove(spec.ID) // checks for leftovers, which Start must have cleaned up
			if leftovers, err := os.ReadDir(fx.cfg.Dir); err != nil || len(leftovers) > 0 {
				fx.Errorf("left: %v, %v", leftovers, err)
			}
		}
	})
}

func TestRunAsUser(t *testing.T) {
	fx := newFixture(t)
	spec := fx.spec(`echo "$(id -u):$(id -g):$(id -G) $HOME" >> /dev/stdout; exec sleep 1000`)
	spec.User = "nobody"
	if os.Geteuid() != 0 {
		spec.User = "root"
		if _, err := fx.driver.Start(fx.ctx(), spec); !errors.Is(err, runtime.ErrNotRetryable) ||
			!strings.Contains(err.Error(), "start the agent as root") {
			t.Errorf("got %v", err)
		}
		return
	}
	makeTraversable(t, fx.root)
	fx.start(spec)
	fx.waitForOutput("65534:65534:65534 /nonexistent\n")
	if err := fx.driver.Signal(fx.ctx(), spec.ID, syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	fx.wait(spec.ID)
	spec.User = "1234:5678"
	fx.start(spec)
	fx.waitForOutput("1234:5678:5678 /\n") // no passwd entry
	for _, user := range []string{"no-such-user", "nobody:no-such-group", "-1", "4294967296"} {
		fx.remove(spec.ID)
		spec.User = user
		if _, err := fx.driver.Start(fx.ctx(), spec); !errors.Is(err, runtime.ErrNotRetryable) {
			t.Errorf("%s: got %v", user, err)
		}
	}
}

// makeTraversable lets other users into a test's directory.
func makeTraversable(t *testing.T, dir string) {
	t.Helper()
	for ; dir != os.TempDir() && dir != "/"; dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDataDirIsHidden checks that a task sees only its own directories in the data directory, and reaches them as any
// user.
func TestDataDirIsHidden(t *testing.T) {
	var data string
	fx := newFixture(t, func(c *Config) { data = filepath.Dir(c.Dir); c.DataDir = data })
	if !fx.driver.mode.namespaces {
		t.Skip("needs namespaces")
	}
	if err := os.WriteFile(filepath.Join(data, "node.json"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	spec := fx.spec(`cd ` + data +
		` && ls; pwd; echo mine > web/local/mine && echo shared > alloc/shared; ls web; touch x 2>/dev/null || echo sealed`)
	if os.Geteuid() == 0 {
		spec.User = "nobody"
		makeTraversable(t, filepath.Dir(data))
		if err := os.Chmod(data, 0o700); err != nil { // the mode that the agent sets
			t.Fatal(err)
		}
		for _, dir := range []string{spec.Dirs.Alloc, spec.Dirs.Local, spec.Dirs.Secrets} {
			if err := os.Chown(dir, nobody, nobody); err != nil {
				t.Fatal(err)
			}
		}
	}
	fx.start(spec)
	if x := fx.wait(spec.ID); !x.Success() {
		t.Errorf("got %+v, %s", x, fx.read("err"))
	}
	want := data + "\nlocal\nsecrets\nsealed\n"
	if os.Geteuid() != 0 {
		want = "alloc\nweb\n" + want
	}
	if got := fx.read("out"); got != want {
		t.Errorf("got %q, want %q, errors %q", got, want, fx.read("err"))
	}
	if err := os.WriteFile(filepath.Join(data, "tool"), nil, 0o755); err != nil {
		t.Fatal(err)
	}
	spec.Config = map[string]any{"command": filepath.Join(data, "tool")}
	if _, err := fx.driver.Start(fx.ctx(), spec); !errors.Is(err, runtime.ErrNotRetryable) ||
		!strings.Contains(err.Error(), "hidden from tasks") {
		t.Errorf("a command in the hidden directory: got %v", err)
	}
	for _, file := range []string{"web/local/mine", "alloc/shared", "node.json"} {
		if _, err := os.Stat(filepath.Join(data, file)); err != nil {
			t.Error(err)
		}
	}
}

// TestSecretsOwnership checks that only the task's user can read its secrets.
func TestSecretsOwnership(t *testing.T) {
	need.Root(t)
	fx := newFixture(t)
	spec := fx.spec(`cat "$1/s" && echo own > "$1/own" && stat -c '%a %u' "$1" "$1/s"`)
	spec.Config["args"] = append(spec.Config["args"].([]any), "sh", spec.Dirs.Secrets)
	spec.User = "nobody"
	makeTraversable(t, spec.Dirs.Secrets)
	if err := os.WriteFile(filepath.Join(spec.Dirs.Secrets, "s"), []byte("a secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	fx.start(spec)
	if x := fx.wait(spec.ID); !x.Success() {
		t.Errorf("got %+v, %s", x, fx.read("err"))
	}
	if got, want := fx.read("out"), "a secret\n700 65534\n600 65534\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	other := fx.spec(`cat "$1/s"`)
	other.ID.Task, other.User = "other", "65533"
	other.Config["args"] = append(other.Config["args"].([]any), "sh", spec.Dirs.Secrets)
	other.Dirs.Secrets = t.TempDir()
	makeTraversable(t, other.Dirs.Secrets)
	fx.start(other)
	if x := fx.wait(other.ID); x.Success() || !strings.Contains(fx.read("err"), "ermission denied") {
		t.Errorf("another user got %+v, %s %s", x, fx.read("out"), fx.read("err"))
	}
}

func TestOutermostBelow(t *testing.T) {
	got := outermostBelow("/data", "/data/a/web", "/data/a/alloc", "/data/a/web/local", "", "/data/a/web",
		"/elsewhere/x",
		"/data", "/database/y")
	if diff := cmp.Diff([]string{"/data/a/web", "/data/a/alloc"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestJoinsNetwork(t *testing.T) {
	need.Root(t)
	forEachIsolation(t, func(fx *fixture) {
		other := osexec.Command("sleep", "1000")
		other.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		if err := other.Start(); err != nil {
			fx.Skip("cannot create a network namespace: ", err)
		}
		defer func() { _ = other.Process.Kill(); _ = other.Wait() }()
		path := "/proc/" + strconv.Itoa(other.Process.Pid) + "/ns/net"
		want, err := os.Readlink(path)
		if err != nil {
			fx.Fatal(err)
		}
		spec := fx.spec(`readlink /proc/self/ns/net`)
		spec.NetNS = path
		fx.start(spec)
		fx.wait(spec.ID)
		if got := strings.TrimSpace(fx.read("out")); got != want {
			fx.Errorf("got %s, want %s", got, want)
		}
		spec.NetNS = "/no/such/netns"
		if _, err := fx.driver.Start(fx.ctx(), spec); err == nil || errors.Is(err, runtime.ErrNotRetryable) {
			fx.Errorf("got %v, want a retryable error", err)
		}
	})
}

func TestNamespaceIsolation(t *testing.T) {
	fx := newFixture(t)
	if !fx.driver.mode.namespaces {
		t.Skip("needs namespaces")
	}
	spec := fx.spec(`for n in mnt pid uts ipc net; do readlink /proc/self/ns/$n; done; echo $$; ls -d /proc/[0-9]* | wc -l; grep CapAmb /proc/self/status`)
	fx.start(spec)
	fx.wait(spec.ID)
	out := strings.Split(fx.read("out"), "\n")
	for i, n := range []string{"mnt", "pid", "uts", "ipc"} {
		if host, _ := os.Readlink("/proc/self/ns/" + n); host == out[i] || out[i] == "" {
			t.Errorf("%s: got %q, the host's is %q", n, out[i], host)
		}
	}
	if host, _ := os.Readlink("/proc/self/ns/net"); host != out[4] {
		t.Errorf("net: got %q, want the host's", out[4])
	}
	// init, sh, and the processes that sh has just started
	if n, err := strconv.Atoi(strings.TrimSpace(out[6])); err != nil || n < 2 || n > 5 {
		t.Errorf("the task sees %d processes, %v", n, err)
	}
	if got := strings.Fields(out[7]); got[1] != strings.Repeat("0", 16) {
		t.Errorf("the task has capabilities %v", got)
	}
}

// TestAsNobody reruns all tests as an unprivileged user, with the namespaces that such a user may have and without any.
func TestAsNobody(t *testing.T) {
	tier.Slow(t, "repeats all tests of the package")
	need.Root(t)
	dir, err := os.MkdirTemp("", "drover-exec")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.Chown(dir, nobody, nobody); err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "exec.test")
	data, err := os.ReadFile("/proc/self/exe")
	if err == nil {
		err = os.WriteFile(program, data, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	again := osexec.Command(program, "-test.skip", "TestAsNobody", "-test.v")
	again.Dir, again.SysProcAttr = dir, asUser(nobody)
	again.Env = append(os.Environ(), "TMPDIR="+dir, "HOME="+dir, "GOCOVERDIR="+dir, "CI=") // root is missing on purpose
	out, err := again.CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, "--- SKIP") || strings.Contains(line, "needs ") {
			t.Log(strings.TrimSpace(line))
		}
	}
}

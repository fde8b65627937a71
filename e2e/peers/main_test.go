package peers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/e2e/testbed"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// peersDir returns the directory that contains the programs.
func peersDir() string { return os.Getenv("PEERS_BIN") }

func TestMain(m *testing.M) {
	if err := testbed.Main(peersDir() != ""); err != nil {
		fmt.Fprintln(os.Stderr, "the tests need namespaces:", err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// cluster is a secure cluster of a server and a worker.
type cluster struct {
	*testbed.Testbed
	env map[string]string // the variables with which the drover command reaches the server
}

// newCluster starts a cluster whose agents have the given configuration.
func newCluster(t *testing.T, config string) *cluster {
	t.Helper()
	if peersDir() == "" {
		t.Skip("runs in make test-peers, which installs the programs")
	}

	dir, err := os.MkdirTemp("", "peers-") // short, because a socket path is limited to 107 bytes
	if err != nil {
		t.Fatal(err)
	}
	bed, err := testbed.New(testbed.Options{Dir: dir, Drover: os.Getenv("DROVER_BIN"), Servers: 1, Clients: 1,
		Driver: testbed.DriverExec, Config: config})
	if err != nil {
		t.Fatal(errors.Join(err, testbed.RemoveTraces(dir), os.RemoveAll(dir)))
	}
	t.Cleanup(func() {
		if err := errors.Join(bed.Destroy(), os.RemoveAll(dir)); err != nil {
			t.Error(err)
		}
	})
	if _, err := bed.WaitReady(t.Context(), 2*time.Minute); err != nil {
		t.Fatal(err)
	}
	c := &cluster{Testbed: bed, env: map[string]string{}}
	for _, pair := range bed.Nodes[0].Env() {
		name, value, _ := strings.Cut(pair, "=")
		c.env[name] = value
	}
	return c
}

// program is one of the real programs, with its environment.
type program struct {
	name string
	env  []string
}

// commandTimeout limits every command and every wait.
const commandTimeout = 90 * time.Second

// with returns the program with additional environment variables.
func (p program) with(env ...string) program {
	p.env = append(p.env[:len(p.env):len(p.env)], env...)
	return p
}

// command returns the command for a line of arguments. Single quotes group words.
func (p program) command(ctx context.Context, line string) *exec.Cmd {
	var args []string
	for _, word := range regexp.MustCompile(`'[^']*'|\S+`).FindAllString(line, -1) {
		args = append(args, strings.Trim(word, "'"))
	}
	cmd := exec.CommandContext(ctx, filepath.Join(peersDir(), p.name), args...)
	cmd.Dir, cmd.WaitDelay = "testdata", time.Second
	cmd.Env = append([]string{"PATH=" + peersDir() + ":" + os.Getenv("PATH")}, p.env...)
	return cmd
}

// try runs the program and returns its output. The error is set unless it exits with code and its output matches all
// patterns.
func (p program) try(ctx context.Context, code int, line string, patterns ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd := p.command(ctx, line)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		return "", err
	}
	if got := cmd.ProcessState.ExitCode(); got != code || strings.Contains(string(out), "goroutine 1 [running]") {
		return string(out), fmt.Errorf("%s %s: exit code %d, want %d:\n%s", p.name, line, got, code, out)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).Match(out) {
			return string(out), fmt.Errorf("%s %s: the output does not match %q:\n%s", p.name, line, pattern, out)
		}
	}
	return strings.TrimSpace(string(out)), nil
}

// run is like try, but fails the test.
func (p program) run(t *testing.T, code int, line string, patterns ...string) string {
	t.Helper()
	out, err := p.try(t.Context(), code, line, patterns...)
	if err != nil {
		t.Error(err)
	} else {
		t.Logf("%s %s\n%s", p.name, line, out)
	}
	return out
}

// await repeats a command until it succeeds and its output matches all patterns.
func (p program) await(t *testing.T, line string, patterns ...string) string {
	t.Helper()
	var out string
	_, err := waitfor.Poll(t.Context(), commandTimeout, time.Second/2, func(ctx context.Context) (err error) {
		out, err = p.try(ctx, 0, line, patterns...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// find returns the first group of the first match of pattern.
func find(t *testing.T, text, pattern string) string {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("no match for %q in:\n%s", pattern, text)
	}
	return match[1]
}

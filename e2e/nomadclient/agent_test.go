package nomadclient

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/nomad/api"
)

// agent starts `drover agent --dev` with a listener for Nomad clients, secures its cluster, and returns a client with a
// management token. Unlike `drover up`, a dev agent stops its edge process when it exits. The agent's log is printed if
// the test fails.
func agent(t *testing.T, drover string) *api.Client {
	t.Helper()
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "agent.log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(drover, "agent", "--dev", "--http-port", "0", "--rpc-port", "0", "--serf-port", "0",
		"--nomad-addr", ":0", "--drivers", "exec", "--data-dir", filepath.Join(dir, "data"))
	cmd.Stderr = log
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		if err := cmd.Wait(); err != nil {
			t.Error("the agent exited with", err)
		}
		if text, err := os.ReadFile(log.Name()); t.Failed() && err == nil {
			t.Logf("the agent's log:\n%s", text)
		}
	})
	t.Setenv("DROVER_ADDR", "")
	t.Setenv("NOMAD_ADDR", addressIn(t, out))
	t.Setenv("NOMAD_TOKEN", secure(t, drover, filepath.Join(dir, "data")))
	client, err := api.NewClient(api.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// secure converts the cluster to a secure one that requires tokens, and returns a management token.
func secure(t *testing.T, drover, dataDir string) string {
	t.Helper()
	asRoot := func(args ...string) string {
		t.Helper()
		cmd := exec.Command(drover, append(args, "--address", "unix://"+filepath.Join(dataDir, "api.sock"))...)
		var stderr strings.Builder
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("drover %s: %v\n%s", strings.Join(args, " "), err, &stderr)
		}
		return strings.TrimSpace(string(out))
	}
	asRoot("operator", "secure")
	asRoot("acl", "policy", "delete", "anonymous")
	return asRoot("acl", "token", "create", "--name", "admin", "--type", "management", "-t", "{{.SecretID}}")
}

// addressIn returns the address of the Nomad listener from the agent's output.
func addressIn(t *testing.T, out io.Reader) string {
	t.Helper()
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if words := strings.Fields(lines.Text()); len(words) > 1 && words[0] == "Nomad" {
			go func() { _, _ = io.Copy(io.Discard, out) }() // exits with the agent
			return words[1]
		}
	}
	t.Fatal("the agent did not print the address of its Nomad listener")
	return ""
}

// binary returns $DROVER_BIN, or builds the binary for this test.
func binary(t *testing.T) string {
	t.Helper()
	if path := os.Getenv("DROVER_BIN"); path != "" {
		return path
	}
	path := filepath.Join(t.TempDir(), "drover")
	build := exec.Command("go", "build", "-trimpath", "-ldflags", "-s -w", "-o", path, "./cmd/drover")
	build.Dir, build.Env = "../..", append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build drover: %v\n%s", err, out)
	}
	return path
}

// waitTimeout limits every wait for the agent.
const waitTimeout = 30 * time.Second

// until repeats a blocking query until its result satisfies done.
func until[T any](
	t *testing.T, what string, read func(*api.QueryOptions) (T, *api.QueryMeta, error), done func(T) bool,
) T {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	q := &api.QueryOptions{WaitTime: 5 * time.Second}
	for {
		v, meta, err := read(q.WithContext(ctx))
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		if done(v) {
			return v
		}
		if meta.LastIndex == 0 {
			t.Fatalf("%s: the response has no index to wait on", what)
		}
		q.WaitIndex = meta.LastIndex
	}
}

// must returns v, and panics if err is not nil.
func must[T any](v T, err error) T {
	if err != nil {
		panic(fmt.Sprintf("the call failed: %v", err))
	}
	return v
}

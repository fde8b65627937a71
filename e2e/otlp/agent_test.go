package otlp

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// agent is a `drover agent --dev` that can be killed and started again.
type agent struct {
	t                       *testing.T
	binary, dir             string
	port, rpcPort, serfPort string
	cmd                     *exec.Cmd
}

func startAgent(t *testing.T) *agent {
	a := &agent{t: t, binary: os.Getenv("DROVER_BIN"), dir: t.TempDir(),
		port: freePort(), rpcPort: freePort(), serfPort: freePort()}
	if a.binary == "" {
		t.Fatal("DROVER_BIN is not set; run `make test-otlp`")
	}

	t.Cleanup(func() {
		a.stop(syscall.SIGTERM)
		if t.Failed() {
			t.Logf("the agent's log:\n%s", must(os.ReadFile(filepath.Join(a.dir, "agent.log"))))
		}
	})
	a.start()
	return a
}

func (a *agent) start() {
	log := must(os.OpenFile(filepath.Join(a.dir, "agent.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer log.Close()

	a.cmd = exec.Command(a.binary, "agent", "--dev", "--node", "n1", "--drivers", "exec", "--log-level", "debug",
		"--http-port", a.port, "--rpc-port", a.rpcPort, "--serf-port", a.serfPort,
		"--data-dir", filepath.Join(a.dir, "data"))
	a.cmd.Stderr = log
	check(a.t, a.cmd.Start())
	a.await("ready", "node", "list")
}

func (a *agent) stop(signal os.Signal) {
	check(a.t, a.cmd.Process.Signal(signal))
	_ = a.cmd.Wait() // the error reports the signal
}

func (a *agent) try(input string, args ...string) (string, error) {
	cmd := exec.Command(a.binary, append(args, "--address", "http://127.0.0.1:"+a.port)...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (a *agent) run(input string, args ...string) {
	a.t.Helper()
	if out, err := a.try(input, args...); err != nil {
		a.t.Fatalf("drover %s: %v\n%s", args, err, out)
	}
}

// await repeats a command until its output contains a text.
func (a *agent) await(text string, args ...string) {
	a.t.Helper()
	eventually(a.t, fmt.Sprintf("%q from drover %s", text, args), func() bool {
		out, _ := a.try("", args...)
		return strings.Contains(out, text)
	})
}

// runScript starts a batch job, with further blocks in its group.
func (a *agent) runScript(job, script string, blocks ...string) {
	a.t.Helper()
	a.run(fmt.Sprintf(`job %q {
		type = "batch"
		group "g" {
			%s
			task "t" {
				driver = "raw_exec"
				config {
					command = "/bin/sh"
					args    = ["-c", %q]
				}
			}
		}
	}`, job, strings.Join(blocks, "\n"), script), "job", "run", "--detach", "-")
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	deadline := time.After(time.Minute)
	for tick := time.Tick(time.Second); !done(); {
		select {
		case <-tick:
		case <-deadline:
			t.Fatal("timed out waiting for", what)
		}
	}
}

func freePort() string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

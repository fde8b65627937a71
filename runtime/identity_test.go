package runtime_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// signer numbers the tokens that it signs.
type signer struct {
	signed atomic.Int32
	down   atomic.Bool
}

func numberedToken(n int32) string { return fmt.Sprintf("head.claims.%d-signature-%[1]d", n) }

func (s *signer) sign(context.Context, string, string, string) (string, error) {
	if s.down.Load() {
		return "", errors.New("no server")
	}
	return numberedToken(s.signed.Add(1)), nil
}

// withIdentity runs a test with a task that has the identity, and a template that reads its variable.
func withIdentity(t *testing.T, w state.WorkloadIdentity, test func(*testing.T, *harness, *signer, runtime.Assigned)) {
	simtime.Test(t, func(t *testing.T) {
		h, s := newHarness(t), &signer{}
		h.configure = func(c *runtime.Config) { c.SignIdentity = s.sign }
		h.open()
		defer func() { h.stopRunner() }()
		app := task("app", nil)
		app.Identities = []state.WorkloadIdentity{w}
		app.Templates = []state.Template{{EmbeddedTmpl: `token={{ env "NOMAD_TOKEN_a_b" }}`, DestPath: "secrets/conf",
			ChangeMode: state.ChangeNoop, Perms: "0600"}}
		test(t, h, s, service(app))
	})
}

func (h *harness) wantToken(n int32, starts int, files ...string) {
	h.t.Helper()
	id := runtime.TaskID{AllocID: allocID, Task: "app"}
	for _, name := range files {
		text, err := os.ReadFile(filepath.Join(h.dir, "allocs", allocID, "app", name))
		if err != nil || strings.TrimPrefix(string(text), "token=") != numberedToken(n) {
			h.t.Errorf("%s: %q, %v; want token %d", name, text, err, n)
		}
	}
	if got := h.machine.Starts(id); got != starts {
		h.t.Fatalf("%d starts, want %d:\n%s", got, starts, describe(h.view(allocID)))
	}
}

func TestIdentityRenewal(t *testing.T) {
	w := state.WorkloadIdentity{Name: "a-b", Env: true, File: true, Filepath: "local/jwt/a", TTL: time.Hour,
		ChangeMode: state.ChangeSignal, ChangeSignal: "SIGHUP"}
	withIdentity(t, w, func(t *testing.T, h *harness, s *signer, as runtime.Assigned) {
		h.run(as)
		h.sleep(29 * time.Minute)
		h.reopen()
		h.run(as)
		h.wantToken(1, 1, "local/jwt/a", "secrets/conf")
		h.sleep(time.Minute + time.Second)
		h.wantToken(2, 1, "local/jwt/a", "secrets/conf")
		s.down.Store(true)
		h.sleep(40 * time.Minute)
		s.down.Store(false)
		h.sleep(time.Minute)
		h.wantToken(3, 1, "local/jwt/a")
		events := describe(h.view(allocID))
		if strings.Count(events, "identity a-b changed, sent SIGHUP") != 2 ||
			strings.Count(events, "cannot renew") != 1 {
			t.Errorf("events:\n%s", events)
		}
		if got := h.runner.Redact(numberedToken(2) + " " + numberedToken(3)); strings.Contains(got, "signature") {
			t.Errorf("redacted: %s", got)
		}
	})
}

// TestIdentityRestart checks that a renewed token restarts its task with a grant, or else before the old one expires.
func TestIdentityRestart(t *testing.T) {
	w := state.WorkloadIdentity{Name: "a-b", Env: true, TTL: time.Hour, ChangeMode: state.ChangeRestart}
	withIdentity(t, w, func(t *testing.T, h *harness, _ *signer, as runtime.Assigned) {
		h.run(as)
		h.sleep(31 * time.Minute)
		h.wantToken(2, 1)
		if got := h.view(allocID).Tasks["app"].RestartPending; got != "the token of identity a-b changed" {
			t.Errorf("pending restart: %q", got)
		}
		row, group := *as.Alloc, *as.Alloc.AllocGroup
		group.VariablesIndex, row.AllocGroup, as.Alloc = 20, &group, &row
		h.run(as)
		h.sleep(52 * time.Minute)
		h.wantToken(3, 2)
		h.reopen()
		h.run(as)
		h.sleep(2 * time.Minute)
		h.wantToken(3, 3, "secrets/conf")
		if spec, _ := h.machine.Spec(runtime.TaskID{AllocID: allocID, Task: "app"}); spec.Env["NOMAD_TOKEN_a_b"] !=
			numberedToken(3) {
			t.Errorf("environment: %v", spec.Env)
		}
	})
}

// TestIdentityWithoutServers checks that a task waits for its first token, and restarts with one that is still valid.
func TestIdentityWithoutServers(t *testing.T) {
	w := state.WorkloadIdentity{Name: "a-b", Env: true, File: true, TTL: time.Hour}
	withIdentity(t, w, func(t *testing.T, h *harness, s *signer, as runtime.Assigned) {
		wantWaiting := func() {
			t.Helper()
			events := h.view(allocID).Tasks["app"].Events
			h.wantRunning(0)
			if events[len(events)-1].Type != state.TaskEventWaitingForIdentity {
				t.Fatalf("events: %+v", events)
			}
		}
		crash := func() {
			if err := h.machine.Exit(runtime.TaskID{AllocID: allocID, Task: "app"}, runtime.Exit{Code: 1}); err != nil {
				t.Fatal(err)
			}
			h.sleep(time.Minute)
		}
		s.down.Store(true)
		h.run(as)
		h.sleep(time.Hour)
		wantWaiting()
		s.down.Store(false)
		h.sleep(time.Minute)
		s.down.Store(true)
		h.sleep(40 * time.Minute)
		crash()
		h.wantToken(1, 2, "secrets/nomad_a-b.jwt")
		h.sleep(20 * time.Minute)
		crash()
		wantWaiting()
	})
}

// TestTaskAPISocket checks that a running task's socket works again after an agent restart, at any path length.
func TestTaskAPISocket(t *testing.T) {
	h := newHarness(t)
	h.dir = filepath.Join(h.dir, strings.Repeat("d", 110))
	h.configure = func(c *runtime.Config) { c.TaskAPI = true }
	h.open()
	defer func() { h.stopRunner() }()
	h.runner.Obey(runtime.Orders{Run: []runtime.Assigned{service(task("app", nil))}})
	id := runtime.TaskID{AllocID: allocID, Task: "app"}
	for range 2 {
		var client net.Conn
		_, err := waitfor.Eventually(t.Context(), time.Minute, 10*time.Millisecond, func(context.Context) error {
			spec, _ := h.machine.Spec(id)
			dir, err := os.Open(spec.Dirs.Secrets)
			if err != nil {
				return err
			}
			defer dir.Close()
			if spec.Env["NOMAD_UNIX_ADDR"] != "unix://"+spec.Env["NOMAD_SECRETS_DIR"]+"/api.sock" {
				t.Fatalf("environment: %v", spec.Env)
			}
			client, err = net.Dial("unix", fmt.Sprintf("/proc/self/fd/%d/api.sock", dir.Fd()))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		server, err := h.runner.TaskListener().Accept()
		if err != nil {
			t.Fatal(err)
		}
		_, err = io.WriteString(client, "hello")
		if err := errors.Join(err, client.Close()); err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(server); string(got) != "hello" || !strings.Contains(server.RemoteAddr().String(),
			allocID) || server.Close() != nil {
			t.Errorf("got %q from %s", got, server.RemoteAddr())
		}
		h.reopen()
	}
	if n := h.machine.Starts(id); n != 1 {
		t.Errorf("%d starts", n)
	}
}

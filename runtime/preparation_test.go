package runtime_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/jobspecs/templates"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// startInputs is a driver with a registry that can fail, and the variable "app".
type startInputs struct {
	runtime.Driver
	down     atomic.Bool
	auth     atomic.Value // of the latest pull
	variable atomic.Pointer[templates.Variable]
}

func (s *startInputs) EnsureImage(_ context.Context, spec runtime.TaskSpec) (string, error) {
	if s.down.Load() {
		return "", errors.New("registry is down")
	}
	s.auth.Store(fmt.Sprint(spec.Config["auth"]))
	return "image", nil
}

func (s *startInputs) Start(ctx context.Context, spec runtime.TaskSpec) (runtime.Started, error) {
	spec.Config = nil // the fake driver has no auth block
	return s.Driver.Start(ctx, spec)
}

// change writes the variable, and grants the change.
func (s *startInputs) change(h *harness, as runtime.Assigned, items map[string]string) {
	index := s.variable.Load().Index + 20
	s.variable.Store(&templates.Variable{Path: "app", Index: index, Items: items})
	h.run(granted(as, index))
	h.sleep(10 * time.Second)
}

func withStartInputs(t *testing.T, test func(*testing.T, *harness, *startInputs)) {
	withHarness(t, func(t *testing.T, h *harness) {
		s := &startInputs{}
		s.variable.Store(&templates.Variable{Path: "app", Index: 1, Items: map[string]string{"key": "first"}})
		h.configure = func(c *runtime.Config) {
			s.Driver, c.Drivers["fake"] = h.driver, s
			c.SignIdentity = new(signer).sign
			c.Variables = func(_ context.Context, _ *state.Alloc, _, p string, _ bool) ([]templates.Variable, error) {
				if p != "app" {
					return nil, nil
				}
				return []templates.Variable{*s.variable.Load()}, nil
			}
		}
		h.reopen()
		test(t, h, s)
	})
}

// The templates of the environment files of secret blocks, without and with options.
const (
	plainSecret = "{{ range $item, $value := nomadVar \"app\" }}" +
		"secret.s.{{ $item }}={{ $value | toJSON }}\n{{ end }}"
	plainSecretEnv = plainSecret + "KEY={{ index (nomadVar \"app\") \"key\" | toJSON }}\n"
	optionalSecret = `{{ droverSecretEnv "app" true "s" }}`
)

func withSecretBlock(env string, config conf) runtime.Assigned {
	as := withTemplates(template("secrets/s.json", `{{ nomadVar "app" | toJSON }}`, state.ChangeRestart),
		secretTemplate("s.env", env))
	as.Job.TaskGroups[1].Tasks[0].Config = config
	return as
}

func (h *harness) wantStartsAndError(starts int, text string) {
	h.t.Helper()
	h.wantRunning(1)
	reason := h.view(allocID).Tasks["a"].RestartError
	if got := h.machine.Starts(taskA); got != starts || !strings.Contains(reason, text) || text == "" && reason != "" {
		h.t.Fatalf("%d starts and the error %q, want %d and %q", got, reason, starts, text)
	}
}

func TestPreparationResolvesInputs(t *testing.T) {
	for name, c := range map[string]struct {
		as   runtime.Assigned
		want string
	}{
		"complete":   {withSecretBlock(plainSecretEnv, conf{"image": "${secret.s.key}"}), ""},
		"reference":  {withSecretBlock(plainSecret, conf{"image": "${secret.s.typo}"}), `no item "typo"`},
		"env":        {withSecretBlock(strings.Replace(plainSecretEnv, `"key"`, `"typo"`, 1), nil), ""},
		"variable":   {withSecretBlock(`{{ nomadVar "typo" }}`, nil), "typo"},
		"attribute":  {withSecretBlock(plainSecret, conf{"image": "${meta.typo}"}), "meta.typo"},
		"later file": {withSecretBlock(`{{ file "alloc/env" }}`, conf{"image": "${env.IMAGE}"}), ""},
	} {
		t.Run(name, func(t *testing.T) {
			withStartInputs(t, func(t *testing.T, h *harness, _ *startInputs) {
				h.runner.Prepare([]runtime.PrepareOrder{{Assigned: c.as}})
				h.sleep(10 * time.Second)

				got := h.runner.Prepared()[allocID]
				if got.Ready != (c.want == "") || got.Failed == got.Ready || !strings.Contains(got.Error, c.want) {
					t.Errorf("got %+v, want the error %q", got, c.want)
				}
				if files, _ := os.ReadDir(filepath.Join(h.dir, "allocs")); len(files)+len(h.reports()) > 0 {
					t.Errorf("the placeholder was reported, or has the files %v", files)
				}
			})
		})
	}
}

func TestPreparedStartNeedsNoRegistry(t *testing.T) {
	withStartInputs(t, func(t *testing.T, h *harness, s *startInputs) {
		as := service(task("a", conf{"image": "app"}))
		s.down.Store(true)
		h.runner.Prepare([]runtime.PrepareOrder{{Assigned: as}})
		for _, failed := range []bool{false, true} {
			h.sleep(10 * time.Second)
			if got := h.runner.Prepared()[allocID]; got.Error == "" || got.Failed != failed {
				t.Fatalf("got %+v, want an error with Failed = %t", got, failed)
			}
		}

		s.down.Store(false)
		h.sleep(time.Minute)
		h.runner.Prepare([]runtime.PrepareOrder{{Assigned: as, Status: state.PreparationStatus{Ready: true}}})
		if got := h.runner.Prepared(); len(got) > 0 {
			t.Fatalf("got %+v, want no change from ready", got)
		}

		s.down.Store(true)
		h.runner.Prepare(nil)
		h.run(as)
		h.wantRunning(1)
	})
}

func TestReplacementWaitsForAwaitedItem(t *testing.T) {
	withStartInputs(t, func(t *testing.T, h *harness, s *startInputs) {
		s.variable.Store(&templates.Variable{Path: "app", Index: 1, Awaited: []string{"key"}})
		as := withSecretBlock(plainSecretEnv, nil)
		h.runner.Prepare([]runtime.PrepareOrder{{Assigned: as}})
		h.sleep(10 * time.Second)
		if got := h.runner.Prepared()[allocID]; !got.Failed || !strings.Contains(got.Error, `item "key"`) {
			t.Errorf("got %+v", got)
		}

		h.runner.Prepare(nil)
		h.run(as)
		h.wantRunning(0)

		s.variable.Store(&templates.Variable{Path: "app", Index: 1}) // the old allocation is gone
		h.sleep(2 * time.Minute)
		h.wantRunning(1)
	})
}

// retryingPuller retries its pulls for ever. It needs a network namespace, as a container with sysctls does.
type retryingPuller struct{ runtime.Driver }

func (retryingPuller) PullError(runtime.TaskSpec) error { return errors.New("refused") }

func (retryingPuller) EnsureImage(ctx context.Context, spec runtime.TaskSpec) (string, error) {
	if spec.NetNS != "" {
		<-ctx.Done()
	}
	return "", runtime.ErrNotRetryable
}

func TestPreparationReportsRetries(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) { c.Drivers["fake"] = retryingPuller{h.driver} }
		h.reopen()
		as := service(task("a", nil))
		as.Job.TaskGroups[1].Networks = []state.Network{{Mode: "bridge"}}
		h.runner.Prepare([]runtime.PrepareOrder{{Assigned: as}})
		h.sleep(time.Minute)
		if got := h.runner.Prepared()[allocID]; got.Failed || !strings.Contains(got.Error, "retrying: refused") {
			t.Errorf("got %+v", got)
		}
	})
}

func TestRestartNeedsImage(t *testing.T) {
	withStartInputs(t, func(t *testing.T, h *harness, s *startInputs) {
		as := withSecretBlock(plainSecretEnv, conf{"image": "app"})
		h.run(as)

		s.down.Store(true)
		s.change(h, as, map[string]string{"key": "second"})
		h.wantStartsAndError(1, "registry is down")
		s.down.Store(false)
		h.sleep(time.Minute)
		h.run(granted(as, 100)) // the first grant has ended with the error
		h.sleep(10 * time.Second)
		h.wantStartsAndError(2, "")

		s.down.Store(true)
		if err := h.runner.RestartAlloc(t.Context(), allocID, ""); !errors.Is(err, runtime.ErrCannotRestart) {
			t.Errorf("restart: %v", err)
		}
		h.wantStartsAndError(2, "registry is down")
		s.down.Store(false)
		h.sleep(time.Minute)
		h.wantStartsAndError(2, "")
	})
}

func TestOnlyUsedItemsRestart(t *testing.T) {
	for name, as := range map[string]runtime.Assigned{
		"reference":   withSecretBlock(plainSecret, conf{"args": `${secret.s["key"]}`}),
		"env":         withSecretBlock(plainSecretEnv, nil),
		"env options": withSecretBlock(`{{ droverSecretEnv "app" false "s" "KEY" "key" }}`, nil),
	} {
		t.Run(name, func(t *testing.T) {
			withStartInputs(t, func(t *testing.T, h *harness, s *startInputs) {
				h.run(as)
				s.change(h, as, map[string]string{"key": "first", "other": "unused"})
				h.wantStartsAndError(1, "")
				h.wantFile("a/secrets/s.json", `{"key":"first","other":"unused"}`)

				s.change(h, as, map[string]string{"other": "unused"})
				h.wantStartsAndError(1, `item "key"`)

				_ = h.machine.Exit(taskA, runtime.Exit{Code: 1}) // it starts again with the old value
				h.sleep(time.Minute)
				h.wantStartsAndError(2, `item "key"`)

				s.change(h, as, map[string]string{"key": "second"})
				h.wantStartsAndError(3, "")
			})
		})
	}
}

func TestUsedSecretFileRestarts(t *testing.T) {
	for _, as := range []runtime.Assigned{
		withSecretBlock(plainSecret, nil), withSecretBlock(plainSecretEnv, conf{"args": "/secrets/s.json"}),
	} {
		withStartInputs(t, func(t *testing.T, h *harness, s *startInputs) {
			h.run(as)
			s.change(h, as, map[string]string{"key": "first", "other": "used"})
			h.wantStartsAndError(2, "")
		})
	}
}

func TestPullSecretIsWithheld(t *testing.T) {
	for _, env := range []string{plainSecret, optionalSecret} {
		withStartInputs(t, func(t *testing.T, h *harness, s *startInputs) {
			as := withSecretBlock(env, conf{"image": "app", "auth": conf{"password": "${secret.s.key}"}})
			h.run(as)
			s.change(h, as, map[string]string{"key": "second"})
			h.wantStartsAndError(1, "")
			h.wantFile("a/secrets/s.json", "{}")
			h.wantFile("a/secrets/.s.env", "secret.s=\"optional\"\n")

			first := s.auth.Load()
			h.reopen()
			h.run(granted(as, s.variable.Load().Index))
			err := h.runner.RestartAlloc(t.Context(), allocID, "")
			second := s.auth.Load()
			if err != nil || first != "map[password:first]" || second != "map[password:second]" {
				t.Errorf("pulled with %v and %v (%v)", first, second, err)
			}
		})
	}
}

func TestTokenRestartWaitsForImageUntilExpiry(t *testing.T) {
	withStartInputs(t, func(t *testing.T, h *harness, s *startInputs) {
		a := task("a", conf{"image": "app"})
		a.Identities = []state.WorkloadIdentity{{Name: "id", TTL: 5 * time.Minute, ChangeMode: state.ChangeRestart}}
		h.run(service(a))

		s.down.Store(true)
		h.sleep(3*time.Minute + time.Second)
		h.wantStartsAndError(1, "registry is down")
		s.down.Store(false)
		h.sleep(55 * time.Second)
		h.run(granted(service(a), 20))
		h.sleep(5 * time.Second)
		h.wantStartsAndError(2, "")

		s.down.Store(true)
		h.sleep(230 * time.Second)
		h.wantStartsAndError(2, "registry is down")
		h.sleep(time.Minute)
		h.wantRunning(0)
	})
}

func TestTaskWaitsForRemovedItemAfterReboot(t *testing.T) {
	withStartInputs(t, func(t *testing.T, h *harness, s *startInputs) {
		as := withSecretBlock(plainSecretEnv, nil)
		h.run(as)
		h.wantRunning(1)

		h.kill()
		h.machine.Reboot()
		files, _ := filepath.Glob(filepath.Join(h.dir, "allocs", allocID, "a", "secrets", "*s.env"))
		for _, file := range files {
			if err := os.Remove(file); err != nil {
				t.Fatal(err)
			}
		}
		h.boot = "boot-2"
		s.variable.Store(&templates.Variable{Path: "app", Index: 2, Awaited: []string{"key"}})
		h.open()
		h.run(as)
		h.sleep(time.Minute)
		h.wantRunning(0)

		s.variable.Store(&templates.Variable{Path: "app", Index: 3, Items: map[string]string{"key": "second"}})
		h.sleep(2 * time.Minute)
		h.wantRunning(1)
	})
}

package runtime_test

import (
	"context"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// TestPayload checks that the dispatch payload is restored before every start.
func TestPayload(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		one := task("a", map[string]any{"run_for": "10s", "exit_code": 1})
		one.DispatchPayload = &state.DispatchPayload{File: "in/picture"}
		a := batch(one, task("b", nil))
		a.Job.ParentID, a.Job.Payload = "convert", base64.StdEncoding.EncodeToString([]byte("pixels\x00"))
		h.run(a)
		if got := h.file("a/local/in/picture"); got != "pixels\x00" {
			t.Fatalf("the payload is %q", got)
		}
		spec, _ := h.machine.Spec(runtime.TaskID{AllocID: allocID, Task: "a"})
		if got := spec.Env["NOMAD_JOB_PARENT_ID"]; got != "convert" {
			t.Errorf("the parent is %q", got)
		}
		path := filepath.Join(h.dir, "allocs", allocID, "a/local/in/picture")
		if err := os.WriteFile(path, []byte("eaten"), 0o600); err != nil {
			t.Fatal(err)
		}
		h.sleep(time.Minute)
		if got := h.file("a/local/in/picture"); got != "pixels\x00" {
			t.Errorf("after a restart the payload is %q", got)
		}
	})
}

// A failed setup is no start, and the next agent knows of a start.
func TestStepsKnowWhetherATaskHasRun(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var got []bool
		h.configure = func(cfg *runtime.Config) {
			cfg.Steps = func(in runtime.StepInput) []runtime.Step {
				return []runtime.Step{{Ensure: func(context.Context) error {
					got = append(got, in.Started)
					if len(got) == 1 {
						return errors.New("the port is reserved")
					}
					return nil
				}}}
			}
		}
		h.reopen()
		h.run(service(task("t", map[string]any{"run_for": "2m", "exit_code": 1})))
		h.sleep(time.Minute)
		h.reopen()
		h.sleep(2 * time.Minute)

		if want := []bool{false, false, true}; !slices.Equal(got, want) {
			t.Errorf("Started was %v, want %v", got, want)
		}
	})
}

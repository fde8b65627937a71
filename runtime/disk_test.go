package runtime_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// TestDiskLimitExceeded checks that an allocation over its disk limit fails with an explanation. Sparse and hard-linked
// files count only with the space that they occupy.
func TestDiskLimitExceeded(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		as := service(quickRestartTask("main", nil), quickRestartTask("side", nil))
		as.Job.TaskGroups[1].EphemeralDisk.SizeMB = 2
		h.run(as)
		h.sleep(time.Second)
		dir, err := h.runner.AllocDir(allocID)
		if err != nil {
			t.Fatal(err)
		}
		write := func(name string, size int) {
			t.Helper()
			if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.Repeat("x", size)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write("alloc/data/one", 1<<20)
		write("main/local/hole", 0)
		if err := os.Truncate(filepath.Join(dir, "main/local/hole"), 1<<30); err != nil {
			t.Fatal(err)
		}
		if err := os.Link(filepath.Join(dir, "alloc/data/one"), filepath.Join(dir, "alloc/data/same")); err != nil {
			t.Fatal(err)
		}
		h.sleep(time.Minute)
		h.wantStatus(allocID, state.ClientRunning)
		write("side/local/two", 1<<20)
		h.sleep(time.Minute)
		a := h.wantStatus(allocID, state.ClientFailed)
		if want := `disk usage of 3 MiB exceeds the limit of 2 MiB: raise ephemeral_disk.size of group "g"`; a.Description != want {
			t.Errorf("description = %q, want %q", a.Description, want)
		}
		if !strings.Contains(describe(a), runtime.EventDiskExceeded) {
			t.Errorf("no task has an event with the reason:\n%s", describe(a))
		}
		h.wantRunning(0)
	})
}

// layerCounter counts the measurements of writable layers.
type layerCounter struct {
	runtime.Driver
	calls *atomic.Int32
}

func (d layerCounter) LayerBytes(context.Context, runtime.TaskID) (int64, error) {
	d.calls.Add(1)
	return 0, nil
}

func TestDiskWithoutLimitIsRarelyScanned(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var calls atomic.Int32
		h.configure = func(c *runtime.Config) { c.Drivers["fake"] = layerCounter{h.driver, &calls} }
		h.reopen()
		h.run(service(task("main", nil)))
		h.sleep(11 * time.Minute)
		if got := calls.Swap(0); got != 2 {
			t.Errorf("got %d measurements in 11 minutes, want 2", got)
		}

		h.runner.DiskUsage(t.Context(), allocID)
		h.sleep(2 * time.Minute)
		if got := calls.Load(); got != 2 {
			t.Errorf("got %d measurements, want one for the request and one in the next scan", got)
		}
	})
}

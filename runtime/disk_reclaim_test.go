package runtime_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/state"
)

// fullDisk returns a disk of 500 MiB that stays full.
func (h *harness) fullDisk() *diskspace.Config {
	c := diskspace.DefaultConfig(h.dir)
	c.GCPercent = 80
	c.Stat = func(string) (diskspace.Space, error) {
		return diskspace.Space{Total: diskspace.Size{Bytes: 500 << 20}}, nil
	}
	return c
}

// runWithFile runs a batch allocation that has a file of 1 MiB, and returns the file's path.
func (h *harness) runWithFile(id, runFor, file string) string {
	h.t.Helper()
	as := batch(task("a", conf{"run_for": runFor}))
	as.Alloc.ID, as.Job.TaskGroups[1].EphemeralDisk.Sticky = id, strings.HasPrefix(id, "sticky")
	h.run(as)

	path := filepath.Join(h.dir, "allocs", id, file)
	if err := os.WriteFile(path, bytes.Repeat([]byte("a line of a log\n"), 1<<16), 0o600); err != nil {
		h.t.Fatal(err)
	}
	return path
}

func (h *harness) wantFiles(want bool, paths ...string) {
	h.t.Helper()
	for _, path := range paths {
		if _, err := os.Stat(path); (err == nil) != want {
			h.t.Errorf("%s: got %v, want exists = %t", path, err, want)
		}
	}
}

func TestFullDiskDeletesOnlyFinishedAllocations(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) { c.Disk = h.fullDisk() }
		h.reopen()
		shared, local := h.runWithFile("shared", "1s", "alloc/data/f"), h.runWithFile("local", "1s", "a/local/f")
		running, sticky := h.runWithFile("running", "1h", "a/local/f"), h.runWithFile("sticky", "1s", "alloc/data/f")
		stray, halfMoved := h.runWithFile("stray", "1s", "f"), h.runWithFile("sticky-2", "1s", "a/local/f")
		if err := os.Remove(filepath.Join(h.dir, "allocs/sticky-2/alloc/data")); err != nil {
			t.Fatal(err)
		}

		h.sleep(10 * time.Second) // without a leader
		h.wantFiles(false, shared, local)
		h.wantFiles(true, stray, filepath.Join(h.dir, "allocs/local/alloc/FILES_DELETED"))

		h.reopen()
		h.wantStatus("shared", state.ClientComplete)
		h.reports()
		h.sleep(10 * time.Second)
		h.wantFiles(false, stray)
		h.wantFiles(true, running, sticky, halfMoved, filepath.Join(h.dir, "allocs/shared/alloc/logs/a.stdout"))
		h.wantRunning(1)
	})
}

// tidyRecorder records the images that the last garbage collection had to keep.
type tidyRecorder struct {
	runtime.Driver
	needed *atomic.Pointer[[]string]
}

func (d tidyRecorder) EnsureImage(_ context.Context, spec runtime.TaskSpec) (string, error) {
	return "image of " + spec.ID.AllocID, nil
}

func (d tidyRecorder) TidyExcept(_ context.Context, needed func() []string, _ func() bool) error {
	names := needed()
	d.needed.Store(&names)
	return nil
}

func TestFullDiskTrimsForwardedLogsBeforeImages(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		var needed atomic.Pointer[[]string]
		h.configure = func(c *runtime.Config) {
			c.Disk, c.TidyEvery, c.Drivers["fake"] = h.fullDisk(), time.Hour, tidyRecorder{h.driver, &needed}
			c.BeforeRemove = func(context.Context, string) { time.Sleep(12 * time.Second) }
		}
		h.reopen()
		h.runWithFile("running", "1h", "a/local/f")
		log := h.runWithFile("finished", "1s", "alloc/logs/a.stdout")

		h.sleep(11 * time.Second)
		if size, _ := diskspace.Measure(t.Context(), log); size.Bytes < 1<<20 || needed.Load() != nil {
			t.Errorf("while the log is forwarded, it has %d bytes, and needed images are %v", size.Bytes, needed.Load())
		}

		h.sleep(10 * time.Second)
		if size, _ := diskspace.Measure(t.Context(), log); size.Bytes < 250<<10 || size.Bytes > 300<<10 {
			t.Errorf("the log has %d bytes, want 256 KiB", size.Bytes)
		}
		if got := needed.Load(); got == nil || !slices.Equal(*got, []string{"image of running"}) {
			t.Errorf("needed images: %v", got)
		}
	})
}

// slowLayers measures only one allocation's writable layer in time.
type slowLayers struct{ runtime.Driver }

func (slowLayers) LayerBytes(ctx context.Context, id runtime.TaskID) (int64, error) {
	if id.AllocID != allocID {
		<-ctx.Done()
	}
	return 1 << 30, ctx.Err()
}

func TestSlowScanDelaysNoOtherAllocation(t *testing.T) {
	withHarness(t, func(_ *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) { c.Drivers["fake"] = slowLayers{h.driver} }
		h.reopen()
		h.runWithFile("slow", "1h", "a/local/f")
		h.sleep(40 * time.Second)

		as := service(task("a", nil))
		as.Job.TaskGroups[1].EphemeralDisk.SizeMB = 2
		h.run(as)
		h.sleep(40 * time.Second)
		h.wantStatus(allocID, state.ClientFailed)
	})
}

func TestDeepTreeDoesNotEvadeTheDiskLimit(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		as := service(task("a", nil))
		as.Job.TaskGroups[1].EphemeralDisk.SizeMB = 100
		h.run(as)
		deep := filepath.Join(h.dir, "allocs", allocID, "a/local", strings.Repeat("d/", 1001))
		if err := os.MkdirAll(deep, 0o700); err != nil {
			t.Fatal(err)
		}

		h.sleep(40 * time.Second)
		h.wantStatus(allocID, state.ClientFailed)
	})
}

func TestTaskFinishesPromptlyOnAFullDisk(t *testing.T) {
	withHarness(t, func(_ *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) {
			c.Disk = h.fullDisk()
			c.SetFault(func(string) error {
				if _, err := os.Stat(filepath.Join(h.dir, "allocs", allocID, "a/local/f")); err == nil {
					return syscall.ENOSPC
				}
				return nil
			})
		}
		h.reopen()
		file := h.runWithFile(allocID, "1s", "a/local/f")

		h.sleep(20 * time.Second)
		h.wantFiles(false, file)
		h.reopen()
		h.wantStatus(allocID, state.ClientComplete)
	})
}

func TestRebootIsReportedOnAFullDisk(t *testing.T) {
	withHarness(t, func(_ *testing.T, h *harness) {
		h.run(batch(task("a", nil)))
		h.kill()
		h.machine.Reboot()

		h.boot = "boot-2"
		h.configure = func(c *runtime.Config) { c.SetFault(func(string) error { return syscall.ENOSPC }) }
		h.open()
		h.sleep(10 * time.Second)
		h.wantStatus(allocID, state.ClientPending)
	})
}

package runtime_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

func TestCollectionKeepsRunningAndStickyAllocations(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) { c.MaxEnded = 0 }
		h.reopen()
		for id, runFor := range map[string]string{"finished": "1s", "sticky": "1s", "running": "1h"} {
			as := batch(task("a", conf{"run_for": runFor}))
			as.Alloc.ID, as.Job.TaskGroups[1].EphemeralDisk.Sticky = id, id == "sticky"
			h.run(as)
		}

		h.sleep(2 * time.Second)
		h.reports()
		h.sleep(time.Minute)
		if got := h.runner.Found(); !slices.Equal(got, []string{"running", "sticky"}) {
			t.Errorf("found %v", got)
		}
	})
}

func TestCollectionKeepsTheNewestPeriodicRun(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) { c.MaxEnded = 1 }
		h.reopen()
		for i, id := range []string{"night-1", "night-2", "other-1", "other-2"} {
			as := batch(task("a", conf{"run_for": "1s"}))
			as.Alloc.ID, as.Job.CreateIndex = id, uint64(i)
			if i < 2 {
				as.Job.ID, as.Job.ParentID = state.PeriodicID("backup", int64(i)), "backup"
				as.Alloc.JobID = as.Job.ID
			}
			h.run(as)
			h.sleep(2 * time.Second)
			h.reports()
		}

		if got := h.runner.Found(); !slices.Equal(got, []string{"night-2", "other-2"}) {
			t.Errorf("found %v", got)
		}
	})
}

func TestRemovalStaysInsideOneAllocation(t *testing.T) {
	for _, id := range []string{"", ".", allocID + "/a"} {
		withHarness(t, func(t *testing.T, h *harness) {
			h.run(service(task("a", nil)))

			h.stop(id)
			h.remove(id)
			if _, err := os.Stat(filepath.Join(h.dir, "allocs", allocID, "a/local")); err != nil {
				t.Errorf("after removing %q: %v", id, err)
			}
		})
	}
}

func TestForeignAndFinishedAllocationsDoNotStart(t *testing.T) {
	withHarness(t, func(_ *testing.T, h *harness) {
		foreign, finished := service(task("a", nil)), service(task("a", nil))
		foreign.Alloc.NodeID, finished.Alloc.ClientStatus = "node-2", state.ClientComplete

		h.run(foreign, finished)
		h.wantRunning(0)
	})
}

func TestDirectoryStaysUntilItsLogsAreSaved(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) { c.BeforeRemove = func(ctx context.Context, _ string) { <-ctx.Done() } }
		h.reopen()
		h.run(service(task("a", nil)))

		h.remove(allocID)
		h.sleep(time.Minute)
		h.stopRunner()
		if _, err := os.Stat(filepath.Join(h.dir, "allocs", allocID, "alloc/logs")); err != nil {
			t.Error(err)
		}
	})
}

// An allocation that is placed and stopped while its node is down leaves a record without a job.
func TestCollectionOfAnAllocationThatNeverArrived(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.configure = func(c *runtime.Config) { c.MaxEnded = 1 }
		h.reopen()
		h.runner.Obey(runtime.Orders{Stop: []string{"missed"}})
		h.sleep(time.Second)

		for _, id := range []string{"first", "second"} {
			as := batch(task("a", conf{"run_for": "1s"}))
			as.Alloc.ID = id
			h.run(as)
			h.sleep(2 * time.Second)
			h.reports()
			if got := h.runner.Found(); !slices.Equal(got, []string{id}) {
				t.Errorf("found %v, want only %s", got, id)
			}
		}
	})
}

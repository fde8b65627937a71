package runtime_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// slowRegistry is a driver whose image of 600 MB arrives at 1 MB/s.
type slowRegistry struct {
	runtime.Driver
	done    atomic.Int64
	stalled atomic.Bool
	corrupt bool // each pull fails after 30 MB, and starts over
}

func (s *slowRegistry) EnsureImage(ctx context.Context, _ runtime.TaskSpec) (string, error) {
	for s.done.Load() < 600e6 {
		if err := pause.For(ctx, time.Second); err != nil {
			return "", err
		}
		if !s.stalled.Load() && s.done.Add(1e6) == 30e6 && s.corrupt {
			s.done.Store(0)
			return "", errors.New("wrong digest")
		}
	}
	return "image", nil
}

func (s *slowRegistry) PullProgress(context.Context, runtime.TaskSpec) (done, total int64, ok bool) {
	if done = s.done.Load(); done < 5e6 {
		return done / 1e3, done / 1e3, true // only the manifests are known
	}
	return done, 600e6, true
}

func withSlowRegistry(t *testing.T, test func(*testing.T, *harness, *slowRegistry)) {
	withHarness(t, func(t *testing.T, h *harness) {
		s := &slowRegistry{}
		h.configure = func(c *runtime.Config) { s.Driver, c.Drivers["fake"] = h.driver, s }
		h.reopen()
		test(t, h, s)
	})
}

func TestHealthyDeadlineStartsAfterDownload(t *testing.T) {
	withSlowRegistry(t, func(t *testing.T, h *harness, s *slowRegistry) {
		h.run(withHealth(task("a", conf{"image": "app:1"})))
		h.sleep(10 * time.Second)
		if got := describe(h.view(allocID)); !strings.Contains(got, "of 600 MB") {
			t.Errorf("no progress in %s", got)
		}
		h.sleep(290 * time.Second)
		h.wantHealth(state.HealthStarting)

		s.stalled.Store(true)
		h.sleep(75 * time.Second)
		h.wantHealth(state.HealthStarting)
		h.sleep(10 * time.Second)
		h.wantHealth(state.HealthUnhealthy)

		s.stalled.Store(false)
		h.sleep(5*time.Minute + 30*time.Second)
		h.wantHealth(state.HealthHealthy)
	})
}

func TestRepeatedDownloadIsNoProgress(t *testing.T) {
	withSlowRegistry(t, func(t *testing.T, h *harness, s *slowRegistry) {
		s.corrupt = true
		a := task("a", conf{"image": "app:1"})
		a.RestartPolicy = state.RestartPolicy{Attempts: 100, Interval: time.Hour, Delay: time.Second}
		h.run(withHealth(a))
		h.sleep(3 * time.Minute)
		h.wantHealth(state.HealthUnhealthy)
	})
}

func TestDownloadCountsOnlyTowardMaxRunDuration(t *testing.T) {
	for _, before := range []bool{true, false} {
		withSlowRegistry(t, func(t *testing.T, h *harness, _ *slowRegistry) {
			as := service(task("a", conf{"image": "app:1"}))
			as.Job.TaskGroups[1].MaxRunDuration = time.Minute
			if before {
				as.Job.OneOff = &state.OneOff{Kind: state.OneOffBefore, Task: "a"}
			}
			h.run(as)

			h.sleep(10*time.Minute + 50*time.Second)
			if a := h.view(allocID); (a.Status == state.ClientRunning) != before {
				t.Errorf("before_deploy = %t: %s", before, describe(a))
			}
			h.sleep(time.Minute)
			if a := h.view(allocID); a.Status == state.ClientRunning {
				t.Errorf("before_deploy = %t, after the limit: %s", before, describe(a))
			}
		})
	}
}

func TestPreparationReportsDownload(t *testing.T) {
	withSlowRegistry(t, func(t *testing.T, h *harness, s *slowRegistry) {
		h.runner.Prepare([]runtime.PrepareOrder{{Assigned: service(task("a", conf{"image": "app:1"}))}})
		h.sleep(time.Minute)
		if got := h.runner.Prepared()[allocID]; !strings.HasSuffix(got.Download, "of 600 MB") {
			t.Errorf("during the download: %+v", got)
		}

		s.stalled.Store(true)
		h.sleep(30 * time.Second)
		if got := h.runner.Prepared(); len(got) > 0 {
			t.Errorf("after a stall: %+v", got)
		}
	})
}

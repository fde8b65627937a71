package runtime_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime"
)

func TestMeter(t *testing.T) {
	const second = uint64(time.Second)
	var m runtime.Meter
	at := time.Now()
	for i, step := range []struct {
		passed  time.Duration
		counts  map[string]uint64
		unrated []string
		rates   map[string]float64
	}{
		{0, map[string]uint64{"a": 0, "b": 7 * second}, []string{"a", "b"}, map[string]float64{"a": 0, "b": 0}},
		// too soon for a rate
		{100 * time.Millisecond, map[string]uint64{"a": second, "b": 7 * second}, []string{"a", "b"}, nil},
		{900 * time.Millisecond, map[string]uint64{"a": second / 2, "b": 9 * second}, nil, map[string]float64{"a": 50,
			"b": 200}},
		// the previous rate still applies
		{100 * time.Millisecond, map[string]uint64{"a": second, "b": 9 * second}, nil, map[string]float64{"a": 50,
			"b": 200}},
		// the task restarted
		{900 * time.Millisecond, map[string]uint64{"a": second / 10}, []string{"a"}, map[string]float64{"a": 0,
			"b": 200}},
		{time.Minute, map[string]uint64{"a": second, "b": 9 * second}, []string{"a", "b"}, map[string]float64{"a": 0,
			"b": 0}},
	} {
		at = at.Add(step.passed)
		if got := m.Observe(at, step.counts); !slices.Equal(got, step.unrated) {
			t.Errorf("step %d: without a rate: %v, want %v", i, got, step.unrated)
		}
		for k, want := range step.rates {
			if got := m.Rate(k); math.Abs(got-want) > 0.01 {
				t.Errorf("step %d: %s at %f %%, want %f", i, k, got, want)
			}
		}
	}
}

// TestUsage checks that the first call waits for a second reading, and later calls return immediately.
func TestUsage(t *testing.T) {
	withHarness(t, func(t *testing.T, h *harness) {
		h.run(service(task("a", nil), task("b", nil)))
		h.sleep(time.Second)
		ids := []string{allocID, "none"}
		if got := h.runner.Running(); !slices.Equal(got, ids[:1]) {
			t.Errorf("running: %v", got)
		}
		for _, wait := range []time.Duration{275 * time.Millisecond, 0} {
			begin := time.Now()
			used, err := h.runner.Usage(t.Context(), ids)
			if err != nil || len(used) != 2 || time.Since(begin) != wait {
				t.Fatalf("%v, %v, after %s", used, err, time.Since(begin))
			}
			if u := used[runtime.TaskID{AllocID: allocID, Task: "b"}]; math.Abs(u.CPUPercent-10) > 0.1 || u.Pids != 1 ||
				u.At.IsZero() {
				t.Errorf("%+v", u)
			}
			h.sleep(2 * time.Second)
		}
		canceled, cancel := context.WithCancelCause(t.Context())
		cancel(errClosing)
		h.sleep(time.Minute)
		if used, err := h.runner.Usage(canceled, ids); !errors.Is(err, errClosing) {
			t.Errorf("Usage with a canceled context: %v, %v", used, err)
		}
		h.stop(allocID)
		h.sleep(time.Second)
		if used, err := h.runner.Usage(t.Context(), ids); err != nil || len(used) != 0 || len(h.runner.Running()) != 0 {
			t.Errorf("Usage of a stopped allocation: %v, %v", used, err)
		}
	})
}

var errClosing = errors.New("closing")

package runtime_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
)

// TestCPUWeight checks that cgroup v2 weights preserve the ratios between reservations.
func TestCPUWeight(t *testing.T) {
	for shares, want := range map[int64]int64{0: 1, 2: 1, 51: 5, 512: 50, 972: 95, 1024: 100, 1 << 18: 10_000} {
		if got := runtime.CPUWeight(shares); got != want {
			t.Errorf("%d shares are a weight of %d, want %d", shares, got, want)
		}
	}
}

// TestAllocCPUWeights checks the weights of allocation cgroups, among which the kernel divides the CPU first.
func TestAllocCPUWeights(t *testing.T) {
	const (
		small = "a1b2c3d4-0000-8000-8000-00000000000a"
		large = "a1b2c3d4-0000-8000-8000-00000000000b"
	)
	withHarness(t, func(t *testing.T, h *harness) {
		var mu sync.Mutex
		weights := map[string]int64{}
		h.configure = func(c *runtime.Config) {
			c.Cgroup = "/drover/node-1"
			c.Weigh = func(group string, shares int64) error {
				mu.Lock()
				defer mu.Unlock()
				weights[group] = shares
				return nil
			}
		}
		h.reopen()
		want := func(when string, a, b int64) {
			t.Helper()
			mu.Lock()
			defer mu.Unlock()
			if weights["/drover/node-1/"+small] != a || weights["/drover/node-1/"+large] != b || len(weights) != 2 {
				t.Errorf("%s: %v, want %d and %d", when, weights, a, b)
			}
		}
		for id, mhz := range map[string][]int{small: {100}, large: {1500, 400}} {
			var tasks []state.Task
			for i, n := range mhz {
				a := task(string(rune('a'+i)), nil)
				a.Resources = state.Resources{CPU: n, MemoryMB: 100}
				tasks = append(tasks, a)
			}
			as := service(tasks...)
			as.Alloc.ID = id
			h.run(as)
		}
		want("running", 51, 972) // at 2000 MHz per core

		h.kill()
		clear(weights)
		h.open()
		h.sleep(0)
		want("after a restart of the agent", 51, 972)

		h.stop(large)
		want("after one allocation stopped", 51, 0)
	})
}

// TestAllocGroupFiles checks the control files that Weigh writes. With cgroup v2, memory.low must propagate to the
// ancestors.
func TestAllocGroupFiles(t *testing.T) {
	mount := t.TempDir()
	writeTree(t, mount, map[string]string{"cpu/drover/n/a/cpu.shares": "1024\n"})
	v1 := runtime.OpenAllocGroups(mount)
	if err := v1.Weigh("/drover/n/a", 51); err != nil {
		t.Error(err)
	}
	wantFiles(t, mount, map[string]string{"cpu/drover/n/a/cpu.shares": "51"})

	mount = t.TempDir()
	files := map[string]string{"cgroup.controllers": "cpu memory", "memory.low": "root"}
	for _, dir := range []string{"drover", "drover/n", "drover/n/a", "drover/n/a/t", "drover/n/a/u", "drover/n/b",
		"drover/n/b/t", "drover/other"} {
		files[dir+"/memory.low"] = "0\n"
		files[dir+"/cpu.weight"] = "100\n"
	}
	files["drover/n/a/t/memory.low"] = "1000\n"
	files["drover/n/a/u/memory.low"] = "500\n"
	files["drover/other/memory.low"] = "7\n"
	writeTree(t, mount, files)
	v2 := runtime.OpenAllocGroups(mount)
	for _, group := range []string{"/drover/n/a", "/drover/n/b"} {
		if err := v2.Weigh(group, 512); err != nil {
			t.Error(err)
		}
	}
	wantFiles(t, mount, map[string]string{"drover/n/a/cpu.weight": "50", "drover/n/a/memory.low": "1500",
		"drover/n/b/memory.low": "0", "drover/n/memory.low": "1500", "drover/memory.low": "1507", "memory.low": "root"})

	if err := os.RemoveAll(filepath.Join(mount, "drover/n/a")); err != nil {
		t.Fatal(err)
	}
	if err := v2.Weigh("/drover/n/a", 0); err != nil {
		t.Error(err)
	}
	wantFiles(t, mount, map[string]string{"drover/n/memory.low": "0", "drover/memory.low": "7"})
	if err := v2.Weigh("/drover/../x", 1); err == nil {
		t.Error("Weigh accepted a path with ..")
	}
}

func wantFiles(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	for name, text := range want {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || strings.TrimSpace(string(got)) != text {
			t.Errorf("%s is %q, want %q (%v)", name, got, text, err)
		}
	}
}

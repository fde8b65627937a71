package cgroup

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSetMemoryV2(t *testing.T) {
	for current, want := range map[string]uint64{"1000": 2000, "3000": 5000} {
		dir := t.TempDir()
		for name, text := range map[string]string{
			"memory.current": current, "memory.max": "5000", "memory.high": "1900", "memory.low": "700",
		} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		err := SetMemory(true, dir, 2000, 0)
		high, _ := os.ReadFile(filepath.Join(dir, "memory.high"))
		if got := readNumber(dir, "memory.max"); got != want || (err == nil) != (want == 2000) ||
			string(high) != "max" {
			t.Errorf("with %s bytes in use, memory.max is %d and memory.high is %s (%v), want %d and max", current, got,
				high, err, want)
		}
	}
}

func TestMemoryPeak(t *testing.T) {
	const limit = "67108864"
	for name, c := range map[string]struct {
		files map[string]string
		want  Peak
	}{
		"v2, gone": {map[string]string{"cgroup.controllers": ""}, UnknownPeak},
		"v2, a child at its limit": {map[string]string{"cgroup.controllers": "", "a/memory.events": "oom 1\n",
			"a/memory.events.local": "oom 0\noom_kill 1\n"}, BelowLimit},
		"v2, an old kernel": {map[string]string{"cgroup.controllers": "", "a/memory.events": "oom 1\n"}, AtLimit},
		"v1, gone":          {nil, UnknownPeak},
		"v1, below": {map[string]string{"memory/a/memory.limit_in_bytes": limit,
			"memory/a/memory.max_usage_in_bytes": "33554432"}, BelowLimit},
		"v1, a page below": {map[string]string{"memory/a/memory.limit_in_bytes": limit,
			"memory/a/memory.max_usage_in_bytes": "67104768"}, AtLimit},
		"v1, partly swapped": {map[string]string{"memory/a/memory.limit_in_bytes": limit,
			"memory/a/memory.max_usage_in_bytes": "4096", "memory/a/memory.memsw.max_usage_in_bytes": limit}, AtLimit},
	} {
		if got := MemoryPeak(mountWith(t, c.files), "/a"); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

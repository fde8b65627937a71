package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"testing"
)

// mountWith returns a directory that contains the given files.
func mountWith(t *testing.T, files map[string]string) string {
	mount := t.TempDir()
	for file, text := range files {
		path := filepath.Join(mount, file)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
	return mount
}

func TestNodeLimitLeavesMemoryOfOtherPrograms(t *testing.T) {
	v1 := mountWith(t, map[string]string{
		"memory/n/memory.stat": fmt.Sprintf("rss 0\ntotal_rss %d\ntotal_shmem %d\n", 400<<20, 100<<20)})
	v2 := mountWith(t, map[string]string{
		"cgroup.controllers": "", "n/memory.stat": fmt.Sprintf("anon %d\nshmem %d\n", 400<<20, 100<<20)})

	for name, c := range map[string]struct{ anon, shmem, swap, huge, want int64 }{
		"only tasks":         {anon: 400, shmem: 100, want: 1792},
		"other programs":     {anon: 800, shmem: 212, want: 1280},
		"a partial step":     {anon: 401, shmem: 100, want: 1776},
		"some swap":          {anon: 912, shmem: 100, swap: 256, want: 1536},
		"swap and huge page": {anon: 912, shmem: 100, swap: 4096, huge: 128, want: 1664},
		"a full machine":     {anon: 1900, shmem: 100, huge: 512, want: 256},
	} {
		meminfo := fmt.Sprintf("MemTotal:  %d kB\nSwapFree: %d kB\nAnonPages: %d kB\nShmem: %d kB\nHugetlb: %d kB\n",
			2048<<10, c.swap<<10, c.anon<<10, c.shmem<<10, c.huge<<10)
		for _, mount := range []string{v1, v2} {
			if got := NodeLimit(mount, "/n", meminfo, 256<<20) >> 20; got != c.want {
				t.Errorf("%s: the limit is %d MiB, want %d", name, got, c.want)
			}
		}
	}

	if got := NodeLimit(v2, "/n", "", 256<<20); got != math.MaxInt64 {
		t.Errorf("without meminfo, the limit is %d", got)
	}
}

func TestLimitNodeRaisesLimitOfFullNode(t *testing.T) {
	const current = 1 << 30
	for limit, want := range map[int64]uint64{
		current + limitStep: current, current + 2*limitStep: current + 2*limitStep,
	} {
		mount := mountWith(t, map[string]string{
			"cgroup.controllers": "", "n/memory.max": fmt.Sprint(current), "n/memory.current": fmt.Sprint(current)})
		if err := LimitNode(mount, "/n", limit); err != nil || readNumber(mount, "n/memory.max") != want {
			t.Errorf("asked for %d: the limit is %d (%v), want %d", limit, readNumber(mount, "n/memory.max"), err, want)
		}
	}
}

func TestLimitNodeKillsNoTask(t *testing.T) {
	for name, c := range map[string]struct {
		files map[string]string
		limit string // the file that must contain the limit; "" if LimitNode must refuse
	}{
		"v2": {map[string]string{"cgroup.controllers": "", "n/memory.max": "max", "n/memory.high": "max",
			"n/memory.current": "500"}, "n/memory.max"},
		"v2, too full": {map[string]string{"cgroup.controllers": "", "n/memory.max": "max", "n/memory.high": "max",
			"n/memory.current": "990"}, ""},
		"v1, with cache": {map[string]string{"memory/n/memory.limit_in_bytes": "9999",
			"memory/n/memory.usage_in_bytes": "2000", "memory/n/memory.stat": "total_inactive_file 1500\n"},
			"memory/n/memory.limit_in_bytes"},
		"v1, too full": {map[string]string{"memory/n/memory.limit_in_bytes": "9999",
			"memory/n/memory.usage_in_bytes": "2000"}, ""},
	} {
		mount := mountWith(t, c.files)
		err := LimitNode(mount, "/n", 1000)
		if (err != nil) != (c.limit == "") || (err == nil && readNumber(mount, c.limit) != 1000) {
			t.Errorf("%s: the limit is %d (%v)", name, readNumber(mount, c.limit), err)
		}
		if err := LimitNode(mount, "/other", 1000); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: without the cgroup: %v", name, err)
		}
	}
}

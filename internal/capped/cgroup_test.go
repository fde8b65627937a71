package capped

import (
	"math"
	"runtime/debug"
	"testing"
	"testing/fstest"
	"weak"
)

func TestCgroupLimit(t *testing.T) {
	for own, want := range map[string]int64{"0::/a/b\n": 100, "4:memory:/c\n0::/\n": 200, "0::/\n": math.MaxInt64} {
		root := fstest.MapFS{
			"proc/self/cgroup":                             {Data: []byte(own)},
			"sys/fs/cgroup/a/memory.max":                   {Data: []byte("100\n")},
			"sys/fs/cgroup/a/b/memory.max":                 {Data: []byte("max\n")},
			"sys/fs/cgroup/memory/c/memory.limit_in_bytes": {Data: []byte("200\n")},
		}
		if got := cgroupLimit(root); got != want {
			t.Errorf("%q: got %d, want %d", own, got, want)
		}
	}
}

func TestTargetStaysAboveALargeHeap(t *testing.T) {
	for live, want := range map[int64]int64{50: 268, 200: 360, 300: 412} {
		if got := target(512<<20, live<<20) >> 20; got != want {
			t.Errorf("%d MiB live: the target is %d MiB, want %d", live, got, want)
		}
	}
}

func TestMakeRoomCollectsOnlyNearTheLimit(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	previous := weak.Make(new([1 << 20]byte))

	MakeRoom(1 << 20)
	if previous.Value() == nil {
		t.Error("a small allocation caused a collection")
	}
	MakeRoom(256 << 20)
	if previous.Value() != nil {
		t.Error("the previous buffer was not collected")
	}
}

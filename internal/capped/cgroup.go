package capped

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
)

// FollowCgroup makes the garbage collector stay below the memory limit of this process's cgroup, unless GOMEMLIMIT is
// set. The heap otherwise grows to twice its live size, whatever the limit is.
func FollowCgroup() {
	if limit := cgroupLimit(os.DirFS("/")); limit < math.MaxInt64 && os.Getenv("GOMEMLIMIT") == "" {
		adaptTarget(limit)
	}
}

// adaptTarget sets the garbage collector's target now and after each collection.
func adaptTarget(limit int64) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetMemoryLimit(target(limit, int64(live[0].Value.Uint64()))) // less than the address space
	runtime.AddCleanup(new(*byte), adaptTarget, limit)
}

// target leaves room for containerd and the other children in the cgroup. A large heap takes some of that room, because
// the collector runs continuously if its target is close to the live size.
func target(limit, live int64) int64 {
	const childBytes, minChildBytes, minGarbage = 192 << 20, 48 << 20, 160 << 20

	usable := limit - limit/10
	return max(limit/2, usable-childBytes, min(live+minGarbage, usable-minChildBytes))
}

// MakeRoom collects garbage now if allocating n bytes would bring the process close to its memory limit. The collector
// would start only after the allocation, and a large buffer can be filled before it finishes.
func MakeRoom(n int) {
	sizes := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(sizes)
	used := int(sizes[0].Value.Uint64() - sizes[1].Value.Uint64())

	if limit := min(int(debug.SetMemoryLimit(-1)), AvailableMemory()); used+2*n > limit {
		debug.FreeOSMemory()
	}
}

// AvailableMemory returns the bytes of the machine's memory, or the limit of this process's cgroup if that is lower.
func AvailableMemory() int {
	return int(min(machineMemory(), cgroupLimit(os.DirFS("/")), math.MaxInt))
}

// JobShare returns the bytes that the stored jobs of one namespace may take.
func JobShare() int { return AvailableMemory() / 8 }

// cgroupLimit returns the lowest memory limit of this process's cgroup and its ancestors.
func cgroupLimit(root fs.FS) int64 {
	lowest := int64(math.MaxInt64)
	own, _ := fs.ReadFile(root, "proc/self/cgroup") // without cgroups there is no limit

	for line := range strings.Lines(string(own)) {
		mount, file := "sys/fs/cgroup", "memory.max"
		dir, found := strings.CutPrefix(line, "0::")
		if !found {
			mount, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
			_, dir, found = strings.Cut(line, ":memory:")
		}

		dir = path.Join(mount, strings.TrimSpace(dir))
		for ; found && strings.HasPrefix(dir, mount); dir = path.Dir(dir) {
			text, _ := fs.ReadFile(root, path.Join(dir, file)) // absent or "max" without a limit
			if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
				lowest = min(lowest, n)
			}
		}
	}
	return lowest
}

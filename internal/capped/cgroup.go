package capped

import (
	"io/fs"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
)

// FollowCgroup makes the garbage collector stay below the memory limit of this process's cgroup, unless GOMEMLIMIT is
// set. The heap otherwise grows to twice its live size, whatever the limit is.
func FollowCgroup() {
	if limit := cgroupLimit(os.DirFS("/")); limit < math.MaxInt64 && os.Getenv("GOMEMLIMIT") == "" {
		const childBytes = 192 << 20 // for containerd and the other children in the same cgroup
		debug.SetMemoryLimit(max(limit/2, limit-limit/10-childBytes))
	}
}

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

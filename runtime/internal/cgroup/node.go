package cgroup

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// limitStep is the precision of NodeLimit, in bytes.
const limitStep = 16 << 20

// NodeLimit returns how many bytes the tasks in a node's cgroup may use, so that a margin remains beside the memory
// that the kernel can neither evict nor swap out for the machine's other programs. meminfo is the text of
// /proc/meminfo. The result is never less than the margin, and unlimited if meminfo lacks the machine's size.
func NodeLimit(mount, path, meminfo string, margin int64) int64 {
	machine := map[string]int64{}
	for line := range strings.Lines(meminfo) {
		if f := strings.Fields(line); len(f) >= 2 {
			machine[f[0]] = int64(parseNumber(f[1])) << 10
		}
	}
	if machine["MemTotal:"] == 0 {
		return math.MaxInt64
	}

	dir, v2 := memoryDir(mount, path)
	stat := pairs("\n" + ReadFile(filepath.Join(dir, "memory.stat")))
	tasks := stat.get("total_rss") + stat.get("total_shmem")
	if v2 {
		tasks = stat.get("anon") + stat.get("shmem")
	}

	// MemAvailable would be simpler, but counts the cache of ZFS as used.
	swappable := machine["AnonPages:"] + machine["Shmem:"] - int64(tasks)
	others := max(swappable-machine["SwapFree:"], 0) + machine["Hugetlb:"]
	return max((machine["MemTotal:"]-others-margin)/limitStep*limitStep, margin)
}

// LimitNode sets the memory limit in bytes of the cgroup that contains all tasks of a node. It kills no task: if they
// use more than the limit, it returns an error instead. It returns fs.ErrNotExist if there is no such cgroup.
func LimitNode(mount, path string, limit int64) error {
	dir, v2 := memoryDir(mount, path)
	limitFile, usageFile, prefix := "memory.limit_in_bytes", "memory.usage_in_bytes", "total_"
	if v2 {
		limitFile, usageFile, prefix = "memory.max", "memory.current", ""
	}

	text, err := os.ReadFile(filepath.Join(dir, limitFile))
	if err != nil {
		return err
	}

	if current := parseNumber(string(text)); current > 0 && current <= uint64(limit) {
		// A limit that followed every fluctuation of NodeLimit would evict the tasks' page cache at each decrease.
		if uint64(limit)-current <= limitStep {
			return nil
		}
		return writeControl(filepath.Join(dir, limitFile), strconv.FormatInt(limit, 10))
	}

	// A hopeless attempt would evict the tasks' page cache each time that it is repeated.
	stat := pairs("\n" + ReadFile(filepath.Join(dir, "memory.stat")))
	used, cache := readNumber(dir, usageFile), stat.get(prefix+"active_file")+stat.get(prefix+"inactive_file")
	if needed := used - min(used, cache); needed >= uint64(limit)/100*95 {
		return fmt.Errorf("the tasks use %d MiB, too much for a limit of %d MiB; move some to another node",
			needed>>20, limit>>20)
	}

	if v2 {
		if err := Reclaim(dir, limit); err != nil {
			return err
		}
	}
	return writeControl(filepath.Join(dir, limitFile), strconv.FormatInt(limit, 10))
}

package cgroup

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// LimitNode sets the memory limit in bytes of the cgroup that contains all tasks of a node. It kills no task: if they
// use more than the limit, it returns an error instead. It returns fs.ErrNotExist if there is no such cgroup.
func LimitNode(mount, path string, limit int64) error {
	dir, v2 := memoryDir(mount, path)
	limitFile, usageFile, prefix := "memory.limit_in_bytes", "memory.usage_in_bytes", "total_"
	if v2 {
		limitFile, usageFile, prefix = "memory.max", "memory.current", ""
	}

	current, err := os.ReadFile(filepath.Join(dir, limitFile))
	if err != nil || parseNumber(string(current)) == uint64(limit) {
		return err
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

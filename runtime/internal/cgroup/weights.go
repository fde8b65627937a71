package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

const (
	// MinShares and maxShares bound the weights that the kernel takes with cgroup v1.
	MinShares = 2
	maxShares = 1 << 18
)

// CPUWeight is what a weight of 1024 per core is as "cpu.weight" of cgroup v2, where 100 is the usual one. It keeps the
// proportions of what jobs ask for; the formulas of the OCI runtimes differ by version, and none of them does.
func CPUWeight(shares int64) int64 { return min(max((shares*100+512)/1024, 1), 10_000) }

// AllocGroups are the control groups of allocations and those above them. Drivers make them with the groups of tasks,
// and take them away with the last. The kernel shares out processor and memory among siblings, group by group, so that
// what tasks are to get has to be said of these, too.
type AllocGroups struct {
	root string // where a group's directory is made: the cpu controller's with cgroup v1, the only one with v2
	v2   bool
	mu   sync.Mutex // one sum at a time
}

// OpenAllocGroups takes the mount of the cgroup file systems, "/sys/fs/cgroup".
func OpenAllocGroups(mount string) AllocGroups {
	if _, err := os.Stat(filepath.Join(mount, "cgroup.controllers")); err == nil {
		return AllocGroups{root: mount, v2: true}
	}
	return AllocGroups{root: filepath.Join(mount, "cpu")}
}

// Weigh has the group of an allocation, "/drover/<node>/<alloc>", weigh so much against others, 1024 per core, and with
// cgroup v2 asks for the memory that its tasks are sure of. 0 shares: it has ended, and those above it ask for less.
// The error is fs.ErrNotExist when there is no such group.
func (g *AllocGroups) Weigh(path string, shares int64) error {
	if err := checkGroup(path); err != nil {
		return err
	}
	dir := filepath.Join(g.root, path)
	if shares == 0 {
		return g.protect(filepath.Dir(dir), false)
	}
	file := "cpu.shares"
	weight := min(max(shares, MinShares), maxShares)
	if g.v2 {
		file, weight = "cpu.weight", CPUWeight(shares)
	}
	err := writeControl(filepath.Join(dir, file), strconv.FormatInt(weight, 10))
	return errors.Join(err, g.protect(dir, true))
}

// protect gives a group, and those above it, what the groups in it ask for as "memory.low": the kernel keeps no more
// for a group than its parent has. changed: a group in it may ask for some. Where none does there is nothing to do.
func (g *AllocGroups) protect(dir string, changed bool) error {
	if !g.v2 {
		return nil // there a soft limit needs no help from above
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for ; dir != g.root; dir = filepath.Dir(dir) {
		had, err := memoryLow(dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue // it went with its last task; those above it may be there
		}
		if err != nil || had == 0 && !changed {
			return err
		}
		entries, err := os.ReadDir(dir)
		if err != nil {
			return err
		}
		sum := uint64(0)
		for _, e := range entries {
			if !e.IsDir() {
				continue
			}
			low, err := memoryLow(filepath.Join(dir, e.Name()))
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // it has just ended
				return err
			}
			sum += min(low, math.MaxInt64-sum)
		}
		changed = sum > 0
		if sum == had {
			continue
		}
		if err := writeControl(filepath.Join(dir, "memory.low"), strconv.FormatUint(sum, 10)); err != nil {
			return err
		}
	}
	return nil
}

// memoryLow reads what a group asks for, in bytes.
func memoryLow(dir string) (uint64, error) {
	text, err := os.ReadFile(filepath.Join(dir, "memory.low"))
	if err != nil {
		return 0, err
	}
	if s := strings.TrimSpace(string(text)); s != "max" {
		return strconv.ParseUint(s, 10, 63)
	}
	return math.MaxInt64, nil
}

// checkGroup refuses what is no path of a control group.
func checkGroup(path string) error {
	if !strings.HasPrefix(path, "/") || filepath.Clean(path) != path || path == "/" {
		return fmt.Errorf("bad cgroup path %q", path)
	}
	return nil
}

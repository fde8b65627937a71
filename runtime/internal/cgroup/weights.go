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
	// MinShares and maxShares are the range of cpu.shares that cgroup v1 accepts.
	MinShares = 2
	maxShares = 1 << 18
)

// CPUWeight converts CPU shares (1024 per core) linearly to a cgroup v2 cpu.weight (100 per core).
func CPUWeight(shares int64) int64 { return min(max((shares*100+512)/1024, 1), 10_000) }

// AllocGroups sets the CPU weight and memory protection of allocation cgroups and their ancestors.
type AllocGroups struct {
	root string // the cpu hierarchy with cgroup v1, the unified one with v2
	v2   bool
	mu   sync.Mutex // serializes updates of memory.low
}

// OpenAllocGroups returns the AllocGroups below the cgroup mount.
func OpenAllocGroups(mount string) AllocGroups {
	if _, err := os.Stat(filepath.Join(mount, "cgroup.controllers")); err == nil {
		return AllocGroups{root: mount, v2: true}
	}
	return AllocGroups{root: filepath.Join(mount, "cpu")}
}

// Weigh sets the CPU shares of the cgroup at path and updates its memory protection. Zero shares means that the
// allocation has finished, so only the ancestors are updated. Weigh returns fs.ErrNotExist if the cgroup does not
// exist.
func (g *AllocGroups) Weigh(path string, shares int64) error {
	if err := validatePath(path); err != nil {
		return err
	}
	dir := filepath.Join(g.root, path)
	if shares == 0 {
		return g.propagateMemoryLow(filepath.Dir(dir), false)
	}
	file := "cpu.shares"
	weight := min(max(shares, MinShares), maxShares)
	if g.v2 {
		file, weight = "cpu.weight", CPUWeight(shares)
	}
	err := writeControl(filepath.Join(dir, file), strconv.FormatInt(weight, 10))
	return errors.Join(err, g.propagateMemoryLow(dir, true))
}

// propagateMemoryLow sets memory.low of dir and its ancestors to the sum over their children, because the kernel
// protects no more for a cgroup than for its parent. changed means that a child of dir may need protection. The walk
// stops at the first cgroup that neither has nor needs any.
func (g *AllocGroups) propagateMemoryLow(dir string, changed bool) error {
	if !g.v2 {
		return nil // a v1 soft limit does not depend on the parent
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for ; dir != g.root; dir = filepath.Dir(dir) {
		current, err := memoryLow(dir)
		if errors.Is(err, fs.ErrNotExist) {
			continue // removed with its last task; the ancestors may still exist
		}
		if err != nil || current == 0 && !changed {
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
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // a child can be removed concurrently
				return err
			}
			sum += min(low, math.MaxInt64-sum)
		}
		changed = sum > 0
		if sum == current {
			continue
		}
		if err := writeControl(filepath.Join(dir, "memory.low"), strconv.FormatUint(sum, 10)); err != nil {
			return err
		}
	}
	return nil
}

// memoryLow returns a cgroup's memory.low in bytes.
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

// validatePath returns an error unless path is a clean, absolute cgroup path below the root.
func validatePath(path string) error {
	if !strings.HasPrefix(path, "/") || filepath.Clean(path) != path || path == "/" {
		return fmt.Errorf("bad cgroup path %q", path)
	}
	return nil
}

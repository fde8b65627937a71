package cgroup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
)

// placeholder is an empty cgroup that keeps a pod's cgroup, and the memory charged to it, while no container runs. Task
// names cannot start with a dot.
const placeholder = ".pod"

func memoryDir(mount, path string) (dir string, v2 bool) {
	if _, err := os.Stat(filepath.Join(mount, "cgroup.controllers")); err == nil {
		return filepath.Join(mount, path), true
	}
	return filepath.Join(mount, "memory", path), false
}

// LimitPod sets the memory limit of an allocation's cgroup in bytes, and keeps the cgroup until ReleasePod. It never
// lowers its own limit, because a task may be unable to shrink. It returns fs.ErrNotExist if there is no such cgroup.
func LimitPod(mount, path string, limit int64) error {
	const unlimited = 1 << 62 // cgroup v1 shows a higher number

	dir, v2 := memoryDir(mount, path)
	if err := os.Mkdir(filepath.Join(dir, placeholder), 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}

	file := "memory.limit_in_bytes"
	if v2 {
		file = "memory.max"
	}
	if current := readNumber(dir, file); current >= uint64(limit) && current < unlimited {
		return nil
	}
	return writeControl(filepath.Join(dir, file), strconv.FormatInt(limit, 10))
}

// ReleasePod removes the cgroup that LimitPod has kept, if any.
func ReleasePod(mount, path string) error {
	dir, _ := memoryDir(mount, path)
	if _, err := os.Stat(filepath.Join(dir, placeholder)); err == nil {
		if err := os.Remove(filepath.Join(dir, placeholder)); err != nil {
			return err
		}
	}

	_ = os.Remove(dir) // if a task is left, its driver removes both
	return nil
}

package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sort"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
)

const cgroupRoot = "/sys/fs/cgroup"

// removeCgroup kills the processes in a task's cgroup and removes it. It also removes empty parents except the topmost,
// because runc creates them and leaves them behind. With cgroup v1 it does so under every controller. It keeps the
// parents of tasks that are being created.
func removeCgroup(ctx context.Context, root, path string, creating *creations) error {
	parts := strings.Split(strings.Trim(path, "/"), "/")
	if !strings.HasPrefix(path, "/") || filepath.Clean(path) != path || len(parts) < 2 {
		return fmt.Errorf("refusing to remove cgroup %q: it was not created by Drover", path)
	}
	var errs []error
	for _, mount := range cgroupMounts(root) {
		dir := filepath.Join(mount, path)
		if err := destroyCgroup(ctx, dir); err != nil {
			errs = append(errs, err)
			continue
		}
		creating.mu.Lock()
		for i := len(parts) - 1; i >= 2; i-- {
			dir = filepath.Dir(dir)
			if creating.below("/"+strings.Join(parts[:i], "/")) || unix.Rmdir(dir) != nil {
				break // still used by another task
			}
		}
		creating.mu.Unlock()
	}
	return errors.Join(errs...)
}

// cgroupMounts returns the cgroup hierarchies: the root with v2, and each controller and the unified hierarchy with v1.
// Symlinks such as "cpu -> cpu,cpuacct" are duplicates and are skipped.
func cgroupMounts(root string) []string {
	if _, err := os.Stat(filepath.Join(root, "cgroup.controllers")); err == nil {
		return []string{root}
	}
	entries, err := os.ReadDir(root)
	if err != nil {
		return nil
	}
	var mounts []string
	for _, e := range entries {
		if e.IsDir() {
			mounts = append(mounts, filepath.Join(root, e.Name()))
		}
	}
	return mounts
}

// hasSwapLimit reports whether the kernel accounts for swap per cgroup. With v2, the root cgroup lacks the file.
func hasSwapLimit(root string) bool {
	for _, pattern := range []string{"memory/memory.memsw.limit_in_bytes", "*/memory.swap.max"} {
		if found, err := filepath.Glob(filepath.Join(root, pattern)); err == nil && len(found) > 0 {
			return true
		}
	}
	return false
}

// destroyCgroup removes a cgroup and its descendants. It retries, because a killed process takes a moment to leave.
func destroyCgroup(ctx context.Context, dir string) error {
	backoff := pause.Backoff{Initial: 5 * time.Millisecond}
	for {
		busy, err := removeTree(dir)
		if err != nil || !busy {
			return err
		}
		wait := backoff.Next()
		if wait > time.Second {
			return fmt.Errorf("remove cgroup %s: its processes did not exit", dir)
		}
		if err := pause.For(ctx, wait); err != nil {
			return fmt.Errorf("remove cgroup %s: %w", dir, err)
		}
	}
}

// removeTree removes cgroup directories bottom-up, and kills the processes in those that are busy.
func removeTree(dir string) (busy bool, err error) {
	var dirs []string
	err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil && e.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	if err != nil {
		return false, err
	}
	sort.Sort(sort.Reverse(sort.StringSlice(dirs)))
	for _, d := range dirs {
		switch err := unix.Rmdir(d); {
		case err == nil, errors.Is(err, unix.ENOENT):
		case errors.Is(err, unix.EBUSY), errors.Is(err, unix.ENOTEMPTY):
			busy = true
			killAll(d)
		default:
			return false, fmt.Errorf("remove cgroup %s: %w", d, err)
		}
	}
	return busy, nil
}

func killAll(dir string) {
	b, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
	if err != nil {
		return
	}
	for _, f := range strings.Fields(string(b)) {
		if pid, err := strconv.Atoi(f); err == nil && pid > 1 {
			_ = unix.Kill(pid, unix.SIGKILL) // the process may have exited already
		}
	}
}

package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

const (
	// diskInterval is the minimum time between disk usage scans.
	diskInterval = 30 * time.Second
	// diskPauseFactor is the minimum ratio of the pause between scans to the duration of a scan. It limits the cost on
	// nodes with many files.
	diskPauseFactor = 20
	// idleDiskInterval is the time between scans of an allocation that has no limit and gets no stats requests.
	idleDiskInterval = 10 * time.Minute
	// A stats request repeats a measurement that is older than diskMaxAge, if that takes less than diskRefreshTimeout.
	diskMaxAge         = 5 * time.Second
	diskRefreshTimeout = 500 * time.Millisecond
	// layerTimeout keeps a daemon that hangs from delaying the measurement of other allocations indefinitely.
	layerTimeout = 2 * time.Minute
)

// DiskUsage is what counts towards an allocation's ephemeral_disk, in bytes.
type DiskUsage struct {
	Directory int64 // the allocation's directory, with the logs
	Layers    int64 // the writable layers of its containers
	Limit     int64 // 0 if none is enforced

	at time.Time
}

// DiskUsage returns a recent measurement of an allocation's disk. ok is false if there is none, or no task is running.
func (r *Runner) DiskUsage(ctx context.Context, allocID string) (u DiskUsage, ok bool) {
	a, err := r.alloc(allocID)
	if err != nil || len(a.runningTasks()) == 0 {
		return u, false
	}
	a.diskRequested.Store(true)
	last := a.disk.Load()
	if last != nil {
		if time.Since(last.at) < diskMaxAge {
			return *last, true
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, diskRefreshTimeout)
		defer cancel()
	}
	if u, err = a.readDisk(ctx); err != nil && last != nil {
		return *last, true
	}
	return u, err == nil
}

// enforceDiskLimits periodically fails allocations that exceed their disk limit, until ctx is canceled.
func (r *Runner) enforceDiskLimits(ctx context.Context) {
	for wait := diskInterval; pause.For(ctx, wait) == nil; {
		start := time.Now()
		r.measureDisks(ctx)
		wait = max(diskInterval, diskPauseFactor*time.Since(start))
	}
}

// measureDisks measures the disk usage of each running allocation that is due.
func (r *Runner) measureDisks(ctx context.Context) {
	for _, a := range r.nonStoppingAllocs() {
		if !a.diskScanDue() {
			continue
		}
		if err := a.measureDisk(ctx); err != nil && ctx.Err() == nil {
			// No condition: a task can cause this with its own files, and a disk that fills up is reported.
			a.log.Warn("cannot measure the allocation's disk usage", "error", err)
		}
	}
}

// diskScanDue reports whether the current scan includes the allocation.
func (a *alloc) diskScanDue() bool {
	requested, last := a.diskRequested.Swap(false), a.disk.Load()
	return requested || diskLimit(a.record().group()) > 0 || last == nil || time.Since(last.at) >= idleDiskInterval
}

// diskLimit returns the enforced limit of a group in bytes, or 0 if there is none.
func diskLimit(g *state.TaskGroup) int64 {
	if size := int64(g.EphemeralDisk.SizeMB); size != state.DefaultDiskMB {
		return size << 20
	}
	return 0
}

// nonStoppingAllocs returns the allocations that are neither finished nor stopping.
func (r *Runner) nonStoppingAllocs() []*alloc {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []*alloc
	for _, a := range r.allocs {
		if rec := a.record(); rec != nil && !rec.Ended && rec.Final == "" && rec.stopReason() == nil {
			out = append(out, a)
		}
	}
	return out
}

// measureDisk fails an allocation that exceeds its limit. An incomplete measurement is a lower bound, so it counts.
func (a *alloc) measureDisk(ctx context.Context) error {
	u, err := a.readDisk(ctx)
	if u.Limit > 0 && u.Directory+u.Layers > u.Limit {
		a.saveBestEffort(func(rec *record) {
			rec.Fault = fault{EventDiskExceeded, u.exceededMessage(rec.group().Name)}
		})
	}
	return err
}

// exceededMessage returns the failure message for an allocation of the group that is over its limit.
func (u DiskUsage) exceededMessage(group string) string {
	const mib = 1 << 20
	layers := ""
	if u.Layers >= mib {
		layers = fmt.Sprintf(" (%d MiB in the writable layers of its containers)", u.Layers/mib)
	}
	return fmt.Sprintf("disk usage of %d MiB%s exceeds the limit of %d MiB: raise ephemeral_disk.size of group %q",
		(u.Directory+u.Layers+mib-1)/mib, layers, u.Limit/mib, group)
}

// readDisk measures the directory and the writable layers. With an error it returns what it could measure.
func (a *alloc) readDisk(ctx context.Context) (u DiskUsage, err error) {
	g := a.record().group()
	u.Limit = diskLimit(g)
	u.Directory, err = diskUsage(ctx, a.dir)
	ctx, cancel := context.WithTimeout(ctx, layerTimeout)
	defer cancel()
	for _, t := range g.Tasks {
		if sizer, ok := a.r.cfg.Drivers[CanonicalDriver(t.Driver)].(LayerSizer); ok {
			size, layerErr := sizer.LayerBytes(ctx, TaskID{AllocID: a.id, Task: t.Name})
			u.Layers, err = u.Layers+size, errors.Join(err, layerErr)
		}
	}
	u.at = time.Now()
	if err == nil {
		a.disk.Store(&u)
	}
	return u, err
}

// diskUsage returns the bytes that the files below dir occupy on disk. It skips mount points, and the log index,
// which is the agent's data.
func diskUsage(ctx context.Context, dir string) (used int64, err error) {
	isMountPoint, err := safefs.MountPoints(dir)
	if err != nil {
		return 0, err
	}
	type inode struct{ dev, ino uint64 }
	linked := map[inode]bool{} // hard-linked files that are already counted
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		mounted := false
		if err == nil && d.IsDir() {
			mounted, err = isMountPoint(path)
		}
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil // deleted concurrently
		case err != nil:
			return err
		case mounted, d.IsDir() && path == filepath.Join(dir, marksName):
			return fs.SkipDir
		}
		info, err := d.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		st, ok := info.Sys().(*syscall.Stat_t)
		if !ok {
			return nil
		}
		id := inode{uint64(st.Dev), st.Ino}
		if st.Nlink > 1 && !d.IsDir() {
			if linked[id] {
				return nil
			}
			linked[id] = true
		}
		used += st.Blocks * 512 // not the file size, because logs are sparse
		return nil
	})
	return used, err
}

// hasStickyDisk reports whether a finished allocation's directory holds data for its replacement. Such a directory is
// only removed on the leader's order.
func (a *alloc) hasStickyDisk(rec *record) bool {
	if !rec.group().EphemeralDisk.Sticky {
		return false
	}
	_, err := os.Lstat(filepath.Join(a.dir, sharedName, "data"))
	return err == nil
}

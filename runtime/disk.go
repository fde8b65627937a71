package runtime

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

const (
	// diskEvery is the time between looks at what allocations have on disk.
	diskEvery = 30 * time.Second
	// diskShare bounds the part of the time that is spent on looking, where there are very many files.
	diskShare = 20
	// A request for stats repeats a measurement that is older than diskFresh, if that takes less than diskWait.
	diskFresh = 5 * time.Second
	diskWait  = 500 * time.Millisecond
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
	last := a.disk.Load()
	if last != nil {
		if time.Since(last.at) < diskFresh {
			return *last, true
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, diskWait)
		defer cancel()
	}
	if u, err = a.readDisk(ctx); err != nil && last != nil {
		return *last, true
	}
	return u, err == nil
}

// tendDisks ends allocations that fill more disk than they may, until ctx ends.
func (r *Runner) tendDisks(ctx context.Context) {
	for wait := diskEvery; pause.For(ctx, wait) == nil; {
		began := time.Now()
		r.measureDisks(ctx)
		wait = max(diskEvery, diskShare*time.Since(began))
	}
}

// measureDisks looks once at the disk of each allocation that runs.
func (r *Runner) measureDisks(ctx context.Context) {
	for _, a := range r.lasting() {
		if err := a.measureDisk(ctx); err != nil && ctx.Err() == nil {
			a.log.Warn("cannot measure what is on its disk", "error", err)
		}
	}
}

// lasting are the allocations that run and are not about to end.
func (r *Runner) lasting() []*alloc {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []*alloc
	for _, a := range r.allocs {
		if rec := a.record(); rec != nil && !rec.Ended && rec.Final == "" && rec.over() == nil {
			out = append(out, a)
		}
	}
	return out
}

// measureDisk fails an allocation that exceeds its limit. An incomplete measurement is a lower bound, so it counts.
func (a *alloc) measureDisk(ctx context.Context) error {
	u, err := a.readDisk(ctx)
	if u.Limit > 0 && u.Directory+u.Layers > u.Limit {
		a.note(func(rec *record) { rec.Fault = fault{EventDiskExceeded, u.exceeded(rec.group().Name)} })
	}
	return err
}

// exceeded explains the failure of an allocation of a group.
func (u DiskUsage) exceeded(group string) string {
	const mib = 1 << 20
	layers := ""
	if u.Layers >= mib {
		layers = fmt.Sprintf(" (%d MiB in the writable layers of its containers)", u.Layers/mib)
	}
	return fmt.Sprintf("uses %d MiB of disk%s, and may use %d: raise ephemeral_disk.size of group %q",
		(u.Directory+u.Layers+mib-1)/mib, layers, u.Limit/mib, group)
}

// readDisk measures the directory and the writable layers. With an error it returns what it could measure.
func (a *alloc) readDisk(ctx context.Context) (u DiskUsage, err error) {
	g := a.record().group()
	if size := int64(g.EphemeralDisk.SizeMB); size != state.DefaultDiskMB {
		u.Limit = size << 20
	}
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

// diskUsage is what the files below a directory take on its disk, in bytes. What is mounted there is elsewhere.
func diskUsage(ctx context.Context, dir string) (used int64, err error) {
	mounts, err := safefs.MountsBelow(dir)
	if err != nil {
		return 0, err
	}
	type inode struct{ dev, ino uint64 }
	linked := map[inode]bool{} // files with several names
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // gone meanwhile
		}
		if err != nil {
			return err
		}
		if d.IsDir() && slices.Contains(mounts, path) {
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
		id := (inode{uint64(st.Dev), st.Ino})
		if st.Nlink > 1 && !d.IsDir() {
			if linked[id] {
				return nil
			}
			linked[id] = true
		}
		used += st.Blocks * 512 // not its size: logs have holes
		return nil
	})
	return used, err
}

// keepsDisk reports whether the directory of an ended allocation holds what the next one is to find. The leader says
// when it may go.
func (a *alloc) keepsDisk(rec *record) bool {
	if !rec.group().EphemeralDisk.Sticky {
		return false
	}
	_, err := os.Lstat(filepath.Join(a.dir, sharedName, "data"))
	return err == nil
}

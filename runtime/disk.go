package runtime

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/state"
)

const (
	// diskInterval is the minimum time between disk usage scans.
	diskInterval = 30 * time.Second
	// diskPauseFactor is the minimum ratio of the pause between an allocation's scans to the duration of one. It limits
	// the cost of allocations with many files.
	diskPauseFactor = 20
	// scanPatience is how long the scan of one allocation may delay the next allocation's.
	scanPatience = 200 * time.Millisecond
	// unmeasurableBytes is the assumed size of a finished allocation whose files cannot all be measured.
	unmeasurableBytes = 1 << 30
	// idleDiskInterval is the time between scans of an allocation that has no limit and gets no stats requests.
	idleDiskInterval = 10 * time.Minute
	// A stats request repeats a measurement that is older than diskMaxAge, if that takes less than diskRefreshTimeout.
	diskMaxAge         = 5 * time.Second
	diskRefreshTimeout = 500 * time.Millisecond
	// layerTimeout ends a measurement for which the daemon does not respond.
	layerTimeout = 2 * time.Minute
)

// DiskUsage is what counts towards an allocation's ephemeral_disk, in bytes.
type DiskUsage struct {
	Directory int64 // the allocation's directory, with the logs
	Layers    int64 // the writable layers of its containers
	Limit     int64 // 0 if none is enforced

	inodes int64 // of the directory
	at     time.Time
}

// diskState is the progress of an allocation's scans, and of the deletion of its files.
type diskState struct {
	busy bool // a scan or a deletion is in progress

	// The last scan, which may be incomplete.
	dir       diskspace.Size
	layers    int64
	phase     diskspace.Phase
	scannedAt time.Time
	took      time.Duration

	step          reclaimStep // the next one
	deletingSince time.Time   // zero unless a deletion is in progress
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
func (r *Runner) enforceDiskLimits(ctx context.Context, wg *sync.WaitGroup) {
	for pause.For(ctx, diskInterval) == nil {
		r.scanDisks(ctx, wg, (*alloc).diskScanDue)
	}
}

// scanDisks measures the allocations that are due, one after another. A slow scan continues in the background.
func (r *Runner) scanDisks(ctx context.Context, wg *sync.WaitGroup, due func(*alloc) bool) {
	for _, a := range r.recordedAllocs() {
		if !due(a) || !a.beginScan() {
			continue
		}

		scan, done := context.WithTimeout(ctx, scanPatience)
		wg.Go(func() {
			defer done()
			a.scanDisk(ctx)
		})
		<-scan.Done()
	}
}

// beginScan reports whether the allocation may be scanned now. If so, the caller must call scanDisk.
func (a *alloc) beginScan() bool {
	a.r.mu.Lock()
	defer a.r.mu.Unlock()

	s := &a.diskState
	pausing := !a.record().Ended && time.Since(s.scannedAt) < diskPauseFactor*s.took
	if s.busy || pausing {
		return false
	}
	s.busy = true
	return true
}

func (a *alloc) diskPhase() diskspace.Phase {
	switch rec := a.record(); {
	case !rec.Ended:
		return diskspace.Running
	case a.hasStickyDisk(rec):
		return diskspace.Sticky
	}
	return diskspace.Finished
}

// finalScanDue reports whether the allocation has finished, or passed its sticky disk on, since its last scan.
func (a *alloc) finalScanDue() bool {
	phase := a.diskPhase()
	a.r.mu.Lock()
	defer a.r.mu.Unlock()
	return phase != a.diskState.phase
}

// diskScanDue reports whether the periodic scan includes the allocation.
func (a *alloc) diskScanDue() bool {
	if a.record().Ended {
		return false
	}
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

// scanDisk measures an allocation, and fails it if it exceeds its limit. An incomplete measurement is a lower bound, so
// it counts.
func (a *alloc) scanDisk(ctx context.Context) {
	start, phase := time.Now(), a.diskPhase()
	u, err := a.readDisk(ctx)
	if err != nil && ctx.Err() == nil {
		// No condition: a task can cause this with its own files, and a disk that fills up is reported.
		a.log.Warn("cannot measure the allocation's disk usage", "error", err)
		if phase == diskspace.Finished {
			u.Directory = max(u.Directory, unmeasurableBytes)
		}
	}

	a.enforceDiskLimit(u, err)

	a.r.mu.Lock()
	defer a.r.mu.Unlock()
	a.diskState = diskState{
		dir: diskspace.Size{Bytes: u.Directory, Inodes: u.inodes}, layers: u.Layers, phase: phase,
		scannedAt: u.at, took: u.at.Sub(start), step: a.diskState.step,
	}
}

func (a *alloc) enforceDiskLimit(u DiskUsage, measureErr error) {
	rec := a.record()
	if u.Limit == 0 || rec.Final != "" || rec.stopReason() != nil {
		return
	}

	var message string
	switch {
	case u.Directory+u.Layers > u.Limit:
		message = u.exceededMessage(rec.group().Name)
	case errors.Is(measureErr, diskspace.ErrTooDeep):
		message = "cannot enforce ephemeral_disk.size: " + diskspace.ErrTooDeep.Error()
	default:
		return
	}
	a.saveBestEffort(func(rec *record) { rec.Fault = fault{EventDiskExceeded, message} })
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
	dir, err := diskspace.Measure(ctx, a.dir, marksName) // the log index is the agent's data
	u.Directory, u.inodes = dir.Bytes, dir.Inodes

	ctx, cancel := context.WithTimeout(ctx, layerTimeout)
	defer cancel()
	for _, t := range g.Tasks {
		if sizer, ok := a.r.cfg.Drivers[CanonicalDriver(t.Driver)].(LayerSizer); ok && !a.record().Ended {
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

// hasStickyDisk reports whether a finished allocation's directory holds data for its replacement. Such a directory is
// only removed on the leader's order.
func (a *alloc) hasStickyDisk(rec *record) bool {
	if !rec.group().EphemeralDisk.Sticky {
		return a.hasImageVolumes(rec)
	}
	_, err := os.Lstat(filepath.Join(a.dir, sharedName, "data"))
	return err == nil
}

package runtime

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/runtime/diskspace"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/runtime/tasklog"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/condition"
)

const (
	// The free space is checked every reclaimInterval, and when allocations start or finish.
	reclaimInterval = 2 * time.Second
	minReclaimPause = 100 * time.Millisecond
	// deletionPatience is how long the files that are being deleted count as free.
	deletionPatience = 15 * time.Second
	// logTailBytes is what remains of each log stream when its space is needed.
	logTailBytes = 256 << 10
)

// reclaimStep is a part of a finished allocation to delete. Only the last one needs the leader, which a full disk may
// keep from acknowledging reports.
type reclaimStep int

const (
	reclaimFiles reclaimStep = iota // all but the record and the logs
	reclaimLogs                     // all but their tails
	reclaimAll
	reclaimDone
)

// DiskCapacityMB returns the disk space that the node offers, including what its allocations have reserved. ok is false
// without Config.Disk, or if the free space is unknown.
func (r *Runner) DiskCapacityMB() (mb int, ok bool) {
	if r.cfg.Disk == nil {
		return 0, false
	}
	_, usage := r.diskAccounts()
	space, err := r.cfg.Disk.Stat(r.allocsDir())
	return int(r.cfg.Disk.Capacity(space, usage) >> 20), err == nil
}

// diskAccounts returns the allocations in the order in which they finished, and the last known usage of each.
func (r *Runner) diskAccounts() (allocs []*alloc, usage []diskspace.Alloc) {
	allocs = r.recordedAllocs()
	slices.SortFunc(allocs, func(x, y *alloc) int { return cmp.Compare(x.record().EndedAt, y.record().EndedAt) })
	for _, a := range allocs {
		usage = append(usage, a.diskAccount())
	}
	return allocs, usage
}

func (a *alloc) diskAccount() diskspace.Alloc {
	rec, phase := a.record(), a.diskPhase()
	disk := rec.group().EphemeralDisk
	a.r.mu.Lock()
	defer a.r.mu.Unlock()

	s := &a.diskState
	u := diskspace.Alloc{
		ID: a.id, Slot: rec.Alloc.Namespace + "/" + rec.Alloc.Name, Phase: phase,
		Reserved: int64(disk.SizeMB) << 20, Dir: s.dir, Layers: s.layers,
		Unmeasured: s.scannedAt.IsZero() && (a.restored || disk.Sticky), Scanning: s.busy,
	}
	if phase != diskspace.Finished {
		return u
	}

	// Successors find a sticky disk through the directories that had it before.
	mustStay := s.step == reclaimAll && (disk.Sticky || a.r.outbox.isDirty(a))
	switch {
	case time.Since(s.deletingSince) < deletionPatience:
		u.Phase = diskspace.Deleting
	case s.busy, s.phase != phase, s.step == reclaimDone, mustStay, a.desired == desiredRemove:
		u.Phase = diskspace.Retained
	}
	return u
}

// watchDiskSpace reports disks that are low on space until ctx is canceled.
func (r *Runner) watchDiskSpace(ctx context.Context, wg *sync.WaitGroup) {
	r.cfg.Disk.Watch(ctx, func(scan bool) []diskspace.Alloc {
		r.scanDisks(ctx, wg, func(a *alloc) bool { return scan && !a.record().Ended })
		_, usage := r.diskAccounts()
		return usage
	})
}

// reclaimLoop deletes the files of finished allocations while space is short, until ctx is canceled.
func (r *Runner) reclaimLoop(ctx context.Context, wg *sync.WaitGroup) {
	var announced time.Time
	for wait := minReclaimPause; pause.For(ctx, wait) == nil; {
		dispatched := r.dispatched.wait()
		r.scanDisks(ctx, wg, (*alloc).finalScanDue)
		r.reclaim(ctx, wg)
		if time.Since(announced) >= reclaimInterval && r.diskFreed.Swap(false) {
			announced = time.Now()
			r.cfg.Disk.Changed()
		}

		select {
		case <-ctx.Done():
			return
		case <-dispatched:
			wait = minReclaimPause
		case <-time.After(pause.Align(reclaimInterval)):
			wait = 0
		}
	}
}

// reclaim starts the deletions that are necessary. They run concurrently, because a large tree can take minutes.
func (r *Runner) reclaim(ctx context.Context, wg *sync.WaitGroup) {
	allocs, usage := r.diskAccounts()
	space, err := r.cfg.Disk.Stat(r.allocsDir())
	condition.ObserveWork(ctx, state.ConditionMaintenanceFailing, "check the free disk space", err)
	if err != nil {
		return
	}

	for i := r.cfg.Disk.NextToDelete(space, usage); i >= 0; i = r.cfg.Disk.NextToDelete(space, usage) {
		a := allocs[i]
		usage[i].Phase = diskspace.Deleting
		a.log.Info("deleting files of a finished allocation, because disk space is short",
			"bytes", usage[i].Dir.Bytes, "free", space.Free.Bytes)

		r.mu.Lock()
		step := a.diskState.step
		a.diskState.step++
		a.diskState.busy, a.diskState.deletingSince = true, time.Now()
		if step == reclaimAll {
			a.setDesired(desiredRemove)
			r.wake()
		} else {
			wg.Go(func() { a.reclaim(ctx, step) })
		}
		r.mu.Unlock()
	}
}

// isReclaiming reports whether finished allocations are about to free space.
func (r *Runner) isReclaiming() bool {
	if r.cfg.Disk == nil {
		return false
	}
	_, usage := r.diskAccounts()
	space, err := r.cfg.Disk.Stat(r.allocsDir())
	deleting := slices.ContainsFunc(usage, func(u diskspace.Alloc) bool { return u.Phase == diskspace.Deleting })
	return deleting || err == nil && r.cfg.Disk.NextToDelete(space, usage) >= 0
}

func (a *alloc) reclaim(ctx context.Context, step reclaimStep) {
	var err error
	switch {
	case step == reclaimLogs:
		err = a.trimLogsToTails(ctx)
	case !a.record().group().EphemeralDisk.Sticky: // its successor may not have moved all directories yet
		err = errors.Join(removeTaskFiles(a.dir), explainDeletion(a.dir))
	}
	if err != nil && ctx.Err() == nil { // no condition: the next step follows, and a disk that fills up is reported
		a.log.Warn("cannot delete files of a finished allocation", "error", err)
	}

	if stored, err := readRecord(a.dir); err == nil && !stored.Ended { // the disk was full when it finished
		a.saveBestEffort(func(*record) {})
	}
	a.scanDisk(ctx)
	a.r.diskFreed.Store(true)
	a.r.wake()
}

// removeTaskFiles empties an allocation's directory except for the logs and the agent's own files.
func removeTaskFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		switch {
		case strings.HasPrefix(e.Name(), ".") || !e.IsDir():
		case e.Name() == sharedName:
			err = errors.Join(err, removeAllBut(path, "logs"))
		default:
			err = errors.Join(err, safefs.RemoveTree(path))
		}
	}
	return err
}

// explainDeletion leaves a note for users who look for the files. A finished allocation can get no more events.
func explainDeletion(dir string) error {
	f, err := safefs.Open(dir, sharedName+"/FILES_DELETED", os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString("The node deleted the files of this finished allocation, because disk space was short.\n")
	return errors.Join(err, f.Close())
}

func removeAllBut(dir, keep string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Name() != keep {
			err = cmp.Or(err, safefs.RemoveTree(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

func (a *alloc) trimLogsToTails(ctx context.Context) (failure error) {
	if wait := a.r.cfg.BeforeRemove; wait != nil {
		wait(ctx, a.id)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}

	for _, t := range a.record().group().Tasks {
		l := a.taskLog(t.Name)
		l.flush()
		for s := range l.paths {
			_, err := l.trim(tasklog.Stream(s), logLimit{maxSize: logTailBytes}, punchHole)
			if !errors.Is(err, fs.ErrNotExist) {
				failure = errors.Join(failure, err)
			}
		}
	}
	return failure
}

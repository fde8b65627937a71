package poolnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/volumes/pool"
)

// bePrimary makes sure that the node has the live image, in the assigned size and sealed or not. The caller holds the
// volume's lock.
func (w *worker) bePrimary(ctx context.Context) error {
	a := w.assignment
	if err := w.refresh(ctx); err != nil { // it may have changed while the lock was not held
		return err
	}
	if !w.disk.Primary {
		if err := errors.Join(w.obtainImage(ctx), w.refresh(ctx)); err != nil || w.status.Missing {
			return err
		}
	}
	w.record.Generation, w.record.Created = a.Generation, w.record.Created || a.Created
	w.record.Lost, w.record.History = "", nil
	w.record.Mismatch = false
	w.recordUnit()
	if !a.Seal {
		w.record.Sealed = ""
	}
	if err := w.save(ctx); err != nil {
		return err
	}
	if err := w.ensureIntact(ctx); err != nil {
		return err
	}
	w.status.Ready, w.status.Repaired = true, lastRepair(w.disk)
	w.status.UsedMB = w.disk.Used >> 20
	if a.Seal {
		return w.seal(ctx)
	}
	return errors.Join(w.grow(ctx), w.pruneBases(ctx))
}

// obtainImage creates the live image of a new volume, or promotes a replica. If neither applies, the image is missing.
func (w *worker) obtainImage(ctx context.Context) error {
	a := w.assignment
	if !a.Created && !w.hasData() {
		return w.create(ctx)
	}
	source, ok := w.disk.Replicated()
	if i := slices.IndexFunc(w.disk.Snapshots, func(s pool.Snapshot) bool { return s.Name == w.record.Lost }); i >= 0 {
		source, ok = w.disk.Snapshots[i], true
	}
	if !ok || w.record.Generation == 0 || w.record.Generation == a.Generation {
		w.status.Missing = true
		return nil
	}
	w.record.Created = true
	if err := w.save(ctx); err != nil {
		return err
	}
	if err := w.pool.Promote(ctx, w.id, source.Name); err != nil {
		return fmt.Errorf("promote the replica: %w", err)
	}
	w.log.Info("promoted a replica to primary", "volume", a.Key, "generation", a.Generation, "as_of", source.Time)
	return nil
}

func (w *worker) create(ctx context.Context) error {
	a := w.assignment
	if w.conversionErr != nil {
		return w.conversionErr
	}
	w.record.Generation = a.Generation
	err := w.save(ctx)
	if err == nil {
		err = w.createImage(ctx, func(root string) error {
			if a.FromDir != "" {
				return w.m.cfg.CopyDir(ctx, a.Key, a.FromDir, root)
			}
			return setOwner(root, a.Mode, a.UID, a.GID)
		})
	}
	if err != nil {
		if a.FromDir != "" && ctx.Err() == nil { // the volume remains a directory
			w.conversionErr = err
		}
		return err
	}
	w.log.Info("created a volume", "volume", a.Key, "capacity_mib", a.CapacityMB)
	w.m.cfg.Changed()
	return nil
}

func setOwner(root, mode string, uid, gid int) error {
	if uid != 0 || gid != 0 {
		if err := os.Lchown(root, uid, gid); err != nil {
			return err
		}
	}
	if mode == "" {
		return nil
	}
	bits, err := strconv.ParseUint(mode, 8, 32)
	if err != nil {
		return fmt.Errorf("mode %q: %w", mode, err)
	}
	return unix.Chmod(root, uint32(bits)) // os.Chmod encodes the setuid, setgid and sticky bits differently
}

func (w *worker) seal(ctx context.Context) error {
	final, err := w.pool.Seal(ctx, w.id)
	if errors.Is(err, pool.ErrBusy) && w.disk.Mounted {
		return nil // Unmount wakes the worker
	} else if err != nil {
		return fmt.Errorf("take the final snapshot: %w", err)
	}
	w.record.Sealed = final.ID
	if err := w.save(ctx); err != nil {
		return err
	}
	w.status.Snapshot = final.ID
	return nil
}

// grow extends the volume to its assigned capacity, and reports its size and usage.
func (w *worker) grow(ctx context.Context) error {
	growErr := w.pool.Grow(ctx, w.id, w.assignment.CapacityMB<<20)
	if w.assignment.Grows && errors.Is(growErr, pool.ErrNeedsRemount) { // see volume.makeRoom
		growErr = nil
	}
	if growErr != nil {
		growErr = fmt.Errorf("cannot grow the volume to %d MiB: %w", w.assignment.CapacityMB, growErr)
	}
	before := w.disk.Capacity
	if err := w.refresh(ctx); err != nil || !w.disk.Mounted {
		return errors.Join(growErr, err)
	}
	usage, err := w.pool.Usage(w.disk)
	w.status.UsedMB, w.status.Full, w.status.NearlyFull = usage.Used>>20, usage.Full, usage.NearlyFull
	if growErr != nil { // the image may be larger than its file system
		w.status.CapacityMB = min(before, usage.Size) >> 20
	}
	return errors.Join(growErr, err)
}

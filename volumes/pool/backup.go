package pool

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/drover-io/drover/internal/errs"
)

const (
	// A freeze pauses writes for about as long as it takes to flush and clone, so it waits for a pass this quick.
	quickPass        = 2 * time.Second
	maxCatchUpPasses = 3
)

// MountAll is like MountSnapshot for the present state of distinct volumes, at one instant. It returns the mount points
// in the order of ids. Call UnmountSnapshot for each volume, also after an error.
func (p *Pool) MountAll(ctx context.Context, ids []string, handle string) (dirs []string, err error) {
	dirs, _, err = p.MountForBackup(ctx, ids, handle)
	return dirs, err
}

// MountForBackup is like MountAll, and also reports whether the volumes were frozen or unused. A single volume is not
// frozen if it is written faster than it can be flushed. A file can then have its new times and its old contents. That
// is a valid state after a crash, but a later backup must not skip files by those times.
func (p *Pool) MountForBackup(ctx context.Context, ids []string,
	handle string) (dirs []string, frozen bool, err error) {
	if err := CheckName(handle); err != nil {
		return nil, false, err
	}

	err = p.withParts(ctx, ids, Snapshot{Kind: transient}, func(parts []*part) (err error) {
		if frozen, err = p.freezeForBackup(ctx, parts); err != nil {
			return err
		}

		for _, t := range parts {
			if err := p.checkIntact(t.dir); err != nil {
				return fmt.Errorf("volume %s: %w", t.ID, err)
			}
			dir, err := p.mountClone(ctx, t.clone, reader{t.ID, handle})
			if err != nil {
				return err
			}
			dirs = append(dirs, dir)
		}
		return nil
	})
	return dirs, frozen, err
}

// freezeForBackup updates the clones of mounted volumes, and reports whether no writes were in progress.
func (p *Pool) freezeForBackup(ctx context.Context, parts []*part) (bool, error) {
	mounted := slices.DeleteFunc(slices.Clone(parts), func(t *part) bool { return !t.Mounted })
	if len(mounted) == 0 {
		return true, nil
	}

	for _, t := range mounted {
		caughtUp, err := p.catchUp(ctx, t)
		if err != nil {
			return false, fmt.Errorf("volume %s: %w", t.ID, errs.First(p.checkIntact(t.dir), err))
		}
		if !caughtUp && len(mounted) == 1 { // several volumes need the freeze to be of one instant
			return false, nil
		}
	}

	start := time.Now()
	err := p.cloneFrozen(ctx, mounted)
	if timedOut := err != nil && time.Since(start) >= maxPause; timedOut && len(mounted) == 1 {
		return false, p.sys.clone(ctx, mounted[0].clone.File, mounted[0].live)
	}
	return err == nil, err
}

// catchUp flushes and clones a volume while writes continue, and reports whether little remains for a freeze to do.
func (p *Pool) catchUp(ctx context.Context, t *part) (bool, error) {
	for range maxCatchUpPasses {
		start := time.Now()
		if !p.partChanged(t) { // flushes it
			return true, nil
		}
		if err := p.sys.clone(ctx, t.clone.File, t.live); err != nil {
			return false, err
		}

		switch took := time.Since(start); {
		case took < quickPass:
			return true, nil
		case took > maxPause: // further passes would only delay the backup
			return false, nil
		}
	}
	return false, nil
}

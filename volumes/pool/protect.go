package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Protection ranks a scheduled snapshot of a primary above the others when the pool is short of space.
type Protection string

// The levels of protection. Both apply until half of the headroom is in use.
const (
	// Needed snapshots are deleted then, so that the volume's writes continue.
	Needed Protection = "needed"
	// Pinned snapshots are never deleted to free space. The volume is halted instead.
	Pinned Protection = "pinned"
)

// ErrHalted means that a volume takes no writes, because they would displace a pinned snapshot.
var ErrHalted = errors.New("the storage pool has no space for more changes")

// haltedFile marks a halted volume, and contains the name of the snapshot.
const haltedFile = "halted"

// SetProtection sets Snapshot.Protection.
func (p *Pool) SetProtection(ctx context.Context, id, name string, to Protection) error {
	return p.editSnapshot(ctx, id, name, func(s *Snapshot) {
		s.Protection = to
		p.exhausted, p.examinedFree = time.Time{}, 0
	})
}

// HaltedFor returns the name of the snapshot for which a volume is halted, or "". It does not block.
//
// A volume stays halted until it has been unmounted and then restored, or the pool has its headroom again, or the
// snapshot is no longer pinned. The caller must stop the volume's users, and must not mount it meanwhile.
func (p *Pool) HaltedFor(id string) string {
	name, _ := p.halted.Load(id)
	text, _ := name.(string)
	return text
}

// checkRoom is like checkHeadroom for a new snapshot. A protected one may use the first part of the headroom, so that
// a pool which its volumes fill still allows updates.
func (p *Pool) checkRoom(ctx context.Context, s Snapshot) error {
	err := p.checkHeadroom(ctx)
	if s.Protection == "" || !errors.Is(err, ErrNoSpace) {
		return err
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if size, free, usageErr := p.sys.usage(); usageErr == nil && free >= critical(size)+protectionStep(size) {
		return nil
	}
	return err
}

// critical returns the free space below which protected snapshots and the writes of their volumes cannot both be had.
func critical(size int64) int64 { return headroom(size) / 2 }

// protectionStep returns the least amount of space that is worth halting a volume or deleting a protected snapshot.
func protectionStep(size int64) int64 { return headroom(size) / 16 }

// heldSpace is a protected snapshot with the space that it holds, because its volume has changed.
type heldSpace struct {
	Reclaimed
	bytes int64
}

func protectedSnapshots(all []Volume) (found []Reclaimed) {
	for _, v := range all {
		for _, s := range v.Snapshots {
			if v.protects(s) {
				found = append(found, Reclaimed{v.ID, s})
			}
		}
	}
	return found
}

// protects reports whether a snapshot's protection applies. A replica only has a copy of it.
func (v Volume) protects(s Snapshot) bool {
	return v.Primary && s.Kind == Scheduled && s.Protection != ""
}

// defendLocked keeps the pool from filling up once only protected snapshots are left to delete. It halts the volume
// that has moved furthest from a pinned snapshot or, if there is none, deletes the needed one that holds the most.
func (p *Pool) defendLocked(all []Volume) (deleted []Reclaimed, err error) {
	size, free, err := p.sys.usage()
	if err != nil || free >= critical(size) {
		p.examinedFree = 0
		return nil, err
	}

	// Comparing images takes long, and one measure must get the time to show its effect.
	step := protectionStep(size)
	if p.examinedFree != 0 && free > p.examinedFree-min(step, p.examinedFree/2) {
		return nil, nil
	}

	// Many volumes can fill the pool with few changes each.
	least := step
	if free < critical(size)/2 {
		least = 1
	}
	held := slices.DeleteFunc(p.heldSpaces(all), func(h heldSpace) bool { return h.bytes < least })

	canHalt := func(h heldSpace) bool {
		return h.Snapshot.Protection == Pinned && p.HaltedFor(h.Volume) == "" && p.sys.mounted(p.mountDir(h.Volume))
	}
	isNeeded := func(h heldSpace) bool { return h.Snapshot.Protection != Pinned }
	if i := slices.IndexFunc(held, canHalt); i >= 0 {
		err = p.haltLocked(held[i].Volume, held[i].Snapshot.Name)
	} else if i := slices.IndexFunc(held, isNeeded); i >= 0 {
		r := held[i].Reclaimed
		if err := p.deleteLocked(filepath.Join(p.root, r.Volume), r.Snapshot.Name, false); err != nil {
			return nil, err
		}
		p.examinedFree = 0
		return []Reclaimed{r}, nil
	}

	_, free, usageErr := p.sys.usage()
	p.examinedFree = max(free, 1)
	return nil, errors.Join(err, usageErr)
}

// heldSpaces returns the protected snapshots, those that hold the most space first. The caller holds p.mu.
func (p *Pool) heldSpaces(all []Volume) (held []heldSpace) {
	for _, r := range protectedSnapshots(all) {
		dir, s := filepath.Join(p.root, r.Volume), r.Snapshot
		bytes, err := p.unshared(snapshotPath(dir, s.Name, imageSuffix), filepath.Join(dir, liveFile), s.Capacity)
		if err != nil { // the pool must not fill up because an image is unreadable
			bytes = s.Used
		}
		held = append(held, heldSpace{r, bytes})
	}
	slices.SortStableFunc(held, func(a, b heldSpace) int { return cmp.Compare(b.bytes, a.bytes) })
	return held
}

// haltLocked ends all writes of a mounted volume at once, which leaves it as a power failure would. Stopping its tasks
// would not do: they take time to exit, and the page cache may hold more of their writes than the pool has space for.
func (p *Pool) haltLocked(id, snapshot string) (err error) {
	p.halted.Store(id, snapshot) // first, so that checkIntact does not take the shutdown for damage
	if !p.cfg.Simulated {
		err = shutDown(p.mountDir(id))
	}
	return errors.Join(err, p.writeFile(filepath.Join(p.root, id, haltedFile), []byte(snapshot)))
}

// shutDown shuts down the file system of a volume, if one is mounted at dir.
func shutDown(dir string) error {
	root, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer root.Close() // read-only

	// After an unmount, the directory belongs to the machine's own file system.
	var st unix.Statx_t
	err = unix.Statx(int(root.Fd()), "", unix.AT_EMPTY_PATH, 0, &st)
	if err != nil || st.Attributes&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		return err
	}
	if err := unix.IoctlSetPointerInt(int(root.Fd()), ext4Shutdown, ext4NoLogFlush); err != nil {
		return fmt.Errorf("shut down %s: %w", dir, err)
	}
	return nil
}

// loadHalted restores the state of a volume that an earlier process has halted.
func (p *Pool) loadHalted(dir string) {
	if name, err := os.ReadFile(filepath.Join(dir, haltedFile)); err == nil {
		p.halted.Store(filepath.Base(dir), string(name))
	}
}

// resumeLocked lets the halted volumes be mounted again whose reason has passed; see HaltedFor.
func (p *Pool) resumeLocked(ctx context.Context, short bool) (err error) {
	for key, name := range p.halted.Range {
		id := key.(string)
		v, readErr := p.volumeLocked(ctx, id)
		if readErr != nil && !errors.Is(readErr, ErrNotFound) {
			continue // Maintain reports it
		}

		isPinned := slices.ContainsFunc(v.Snapshots, func(s Snapshot) bool {
			return s.Name == name && v.protects(s) && s.Protection == Pinned
		})
		if !v.Mounted && !(isPinned && short) {
			p.examinedFree = 0
			err = errors.Join(err, p.resume(filepath.Join(p.root, id)))
		}
	}
	return err
}

// resume ends the halt of the unmounted volume in dir, if there is one.
func (p *Pool) resume(dir string) error {
	err := removeIfExists(filepath.Join(dir, haltedFile))
	if err == nil {
		p.halted.Delete(filepath.Base(dir))
	}
	return err
}

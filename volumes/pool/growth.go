package pool

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"time"
)

// ErrCeiling means that a volume has reached Growth.Ceiling.
var ErrCeiling = errors.New("the volume may not grow further")

const (
	// minStep is the smallest growth that ext4 is certain to use. All steps are multiples of it.
	minStep = 16 << 20

	// A volume grows while this much is still free, unless that is more than half of it. The margin covers what a
	// writer adds until the file system has grown.
	slowMargin  = 512 << 20
	fastMargin  = 2 << 30
	inodeMargin = 1 << 17

	// It also grows if it would be full after this many more checks at its present pace.
	checksAhead = 8
	// fastestWriter is the speed in bytes per millisecond at which a writer fills the page cache.
	fastestWriter = 2 << 20

	// A step takes at most half of the pool's unreserved space, but may always take this much.
	onlineShare  = 256 << 20
	offlineShare = 1 << 30

	// A step that restarts tasks quadruples a volume, within these bounds, and at least doubles it.
	minOfflineStep = 4 << 30
	maxOfflineStep = 32 << 30

	// A volume that cannot grow while it is mounted starts with up to maxHeadStart: a quarter of what its pool has
	// beyond headStartFloor, which is left for many small volumes.
	maxHeadStart   = 8 << 30
	headStartFloor = 20 << 30
)

// Space describes a mounted file system.
type Space struct {
	Size, Free         int64 // bytes
	Inodes, FreeInodes int64
}

// Low reports whether the volume should grow. fast is set if it has grown recently.
func (s Space) Low(fast bool) bool {
	margin := int64(slowMargin)
	if fast {
		margin = fastMargin
	}

	fewBlocks := s.Free < max(s.Size/4, min(s.Size/2, margin))
	fewInodes := s.FreeInodes < max(s.Inodes/4, min(s.Inodes/2, inodeMargin))
	return fewBlocks || fewInodes
}

// left returns the free space, or the part of a volume that the free inodes stand for if that is less.
func (s Space) left() int64 {
	if s.Inodes == 0 {
		return s.Free
	}
	return min(s.Free, s.FreeInodes*bytesPerInode)
}

// AddedSince returns how much more of a volume is in use than before. Inodes count as in left.
func (s Space) AddedSince(before Space) int64 {
	if before.Size > s.Size { // it describes the file system below the mount point, just before the mount
		return 0
	}

	bytes := (s.Size - s.Free) - (before.Size - before.Free)
	inodes := (s.Inodes - s.FreeInodes) - (before.Inodes - before.FreeInodes)
	return max(0, bytes, inodes*bytesPerInode)
}

// Outpaced reports whether the volume should grow because of its Growth.Pace.
func (s Space) Outpaced(pace int64) bool { return s.left() < checksAhead*pace }

// CheckInterval returns how long the next check can wait, so that a writer uses at most a quarter of what is left.
func (s Space) CheckInterval() time.Duration {
	return time.Duration(s.left()/4/fastestWriter) * time.Millisecond
}

// NearlyFull reports whether less than a tenth of the blocks or of the inodes is free.
func (s Space) NearlyFull() bool { return s.Free < s.Size/10 || s.FreeInodes < s.Inodes/10 }

// Full reports whether almost no blocks or no inodes are free.
func (s Space) Full() bool { return s.Free < s.Size/50 || s.FreeInodes < s.Inodes/50 }

// Space describes a volume, which must be mounted. It takes no lock, and does not access the disk.
func (p *Pool) Space(id string) (Space, error) { return p.sys.space(p.mountDir(id)) }

// GrowsOnline reports whether a volume can grow without a restart of its tasks.
func (p *Pool) GrowsOnline() bool { return p.sys.growsOnline() }

// Growth limits how a volume without a stated capacity grows.
type Growth struct {
	Ceiling int64 // of the capacity; 0 for none
	// Owed returns the space that other volumes have been promised, beyond the capacities in the pool by their IDs. It
	// may be nil.
	Owed func(capacities map[string]int64) int64
	Fast bool  // the volume has grown recently
	Pace int64 // what was added to the volume between the last two checks; see Space.AddedSince
}

// belowCeiling returns how much a volume of some capacity may grow, whatever its pool holds.
func (g Growth) belowCeiling(capacity int64) int64 {
	if g.Ceiling == 0 {
		return MaxCapacity - capacity
	}
	return min(g.Ceiling, MaxCapacity) - capacity
}

// room returns the pool's unreserved space, and whether some has been promised to other volumes. It uses the last
// measurement of the snapshots, so admit has the last word.
func (p *Pool) room(ctx context.Context, g Growth) (n int64, owes bool, err error) {
	p.mu.Lock()
	all, _ := p.volumesLocked(ctx) // admit reports a volume that cannot be read
	b := budget{promised: p.promised(all), permanent: p.permanent}
	b.limit, err = p.sys.limit()

	capacities := maps.Clone(p.pending)
	p.mu.Unlock()

	for _, v := range all {
		capacities[v.ID] = max(capacities[v.ID], v.Capacity)
	}
	var owed int64
	if g.Owed != nil {
		owed = g.Owed(capacities)
	}
	return max(0, b.capacity()-b.promised-b.charged()-owed), owed > 0, err
}

// wantedStep returns by how much a volume grows in a pool with some unreserved space. It leaves a part to the others.
func wantedStep(capacity, room int64, online, fast bool) int64 {
	switch {
	case !online:
		step := max(capacity, min(max(3*capacity, minOfflineStep), maxOfflineStep))
		return min(step, max(room/2, offlineShare))
	case fast:
		return min(capacity, max(room/2, onlineShare))
	}
	return min(max(capacity/2, minStep), max(room/2, onlineShare))
}

// headStart returns the size with which a volume starts if its growth needs a restart of its tasks.
func headStart(room int64) int64 {
	return min((room-headStartFloor)/4, maxHeadStart) / minStep * minStep
}

// CreateGrowing is like Create for a volume that Expand will grow. It may get more than capacity.
func (p *Pool) CreateGrowing(ctx context.Context, id string, capacity int64, g Growth,
	fill func(dir string) error) error {
	if !p.sys.growsOnline() {
		larger, release := p.admitHeadStart(ctx, id, capacity, g)
		defer release()
		capacity = larger
	}
	return p.createImage(ctx, id, capacity, true, fill)
}

// admitHeadStart sets aside the first size of a volume if that can be more than capacity, and returns it.
func (p *Pool) admitHeadStart(ctx context.Context, id string, capacity int64, g Growth) (int64, func()) {
	p.sizing.Lock()
	defer p.sizing.Unlock()

	room, _, err := p.room(ctx, g)
	if size := headStart(min(room, g.belowCeiling(0))); err == nil && size > capacity {
		if _, release, err := p.admit(ctx, id, size); err == nil {
			return size, release
		}
	}
	return capacity, func() {} // createImage reports what prevents even that
}

// Expand grows a mounted volume by one step if its space is low, and returns its capacity, which is 0 if it is not
// mounted. It does not wait for snapshots. It returns ErrNoSpace or ErrCeiling if not even a small step fits, and
// ErrNeedsRemount if the volume has space that only Remount makes available.
func (p *Pool) Expand(ctx context.Context, id string, g Growth) (capacity int64, err error) {
	defer p.resizing.Lock(id)()
	target := p.mountDir(id)
	if !p.sys.mounted(target) {
		return 0, nil
	}

	_, image, err := p.live(ctx, id)
	if err != nil {
		return 0, err
	}
	before, err := os.Stat(image)
	if err != nil {
		return 0, err
	}

	// An earlier step may be incomplete.
	if err := p.sys.growMounted(image, target); err != nil {
		return before.Size(), err
	}
	space, err := p.sys.space(target)
	if err != nil {
		return before.Size(), err
	}
	if space.Outpaced(g.Pace) {
		g.Fast = true
	} else if !space.Low(g.Fast) {
		return before.Size(), nil
	}

	err = p.takeStep(ctx, id, before.Size(), g)
	after, statErr := os.Stat(image)
	if statErr != nil {
		return before.Size(), statErr
	}
	return after.Size(), err
}

// takeStep grows a mounted volume by the wanted step, or by what fits. The caller holds p.resizing.
func (p *Pool) takeStep(ctx context.Context, id string, capacity int64, g Growth) error {
	if g.belowCeiling(capacity) < minStep {
		return ErrCeiling
	}
	room, owes, err := p.room(ctx, g)
	if err != nil {
		return err
	}

	// A step may exceed the room, because admit can free space. It does not know what other volumes are owed.
	step := min(wantedStep(capacity, room, p.sys.growsOnline(), g.Fast), g.belowCeiling(capacity))
	if owes {
		step = min(step, room)
	}

	err = ErrNoSpace
	for step >= minStep && errors.Is(err, ErrNoSpace) {
		err = p.grow(ctx, id, capacity+step/minStep*minStep)
		if step > room && room >= minStep {
			step = room
		} else {
			step /= 2
		}
	}
	return err
}

// Remount gives a mounted volume the space for which Expand has returned ErrNeedsRemount. No task may be using it. If
// it fails, the volume has its former size.
func (p *Pool) Remount(ctx context.Context, id string) error {
	defer p.locks.Lock(id)()
	defer p.resizing.Lock(id)()
	dir, image, err := p.live(ctx, id)
	if err != nil || !p.sys.mounted(p.mountDir(id)) {
		return err
	}
	if err := p.checkIntact(dir); err != nil {
		return err
	}

	p.written.Store(id, uint64(0)) // mounting writes
	if err := p.remount(ctx, dir, image); err != nil {
		return err
	}
	if p.sys.growMounted(image, p.mountDir(id)) != nil { // the caller would restart the tasks again and again
		return errors.New("resize2fs has not extended the file system")
	}
	return nil
}

// ReplaceGrowing is like Replace for a volume that grows. fill also gets the capacity that it may use. size is that of
// the files, or 0 if it is unknown.
//
// A mounted file system cannot grow on every machine. Files of unknown size are therefore written to an image that is
// as large as the volume could become, and that shrinks afterwards.
func (p *Pool) ReplaceGrowing(ctx context.Context, id string, size int64, g Growth,
	fill func(dir string, capacity int64) error, finish func(install func(keepAs string) error) error) error {
	v, dir, err := p.prepareReplace(ctx, id)
	if err != nil {
		return err
	}
	room, _, err := p.room(ctx, g)
	if err != nil {
		return err
	}

	capacity := v.Capacity + max(0, min(room, g.belowCeiling(v.Capacity)))/minStep*minStep
	if size > 0 {
		capacity = min(capacity, max(v.Capacity, capacityFor(size)))
	}

	var space Space
	t, err := p.formatAndFill(ctx, dir, capacity, true, func(root string) (err error) {
		if err := fill(root, capacity); err != nil {
			return err
		}
		space, err = p.sys.space(root)
		return err
	})
	if err != nil {
		return err
	}
	defer t.discard()

	used := max(space.Size-space.Free, (space.Inodes-space.FreeInodes)*bytesPerInode)
	if smaller := max(v.Capacity, capacityFor(used)); size == 0 && smaller < capacity {
		if capacity, err = p.shrink(ctx, t, capacity, smaller); err != nil {
			return fmt.Errorf("fit the volume to its files: %w", err)
		}
	}

	_, release, err := p.admit(ctx, id, capacity)
	if err != nil {
		return err
	}
	defer release()
	return finish(func(keepAs string) error { return p.replaceLive(ctx, id, t, "", keepAs) })
}

// capacityFor returns the capacity that leaves room beside files of some size.
func capacityFor(size int64) int64 { return roundUp(size+size/2+2*growingJournal, minStep) }

// shrink reduces a synced image to a smaller capacity, and returns the one that it has. It leaves the image as it is if
// the pool cannot hold the moved blocks beside the original ones.
func (p *Pool) shrink(ctx context.Context, t tempImage, capacity, smaller int64) (int64, error) {
	info, err := t.Stat()
	if err != nil {
		return 0, err
	}
	_, allocated := sizes(info)

	p.mu.Lock()
	err = p.sys.reserve(allocated)
	size, free, usageErr := p.sys.usage()
	p.mu.Unlock()
	if err != nil || usageErr != nil || free-allocated < headroom(size) {
		return capacity, nil
	}

	if err := p.sys.shrinkImage(ctx, t.Name(), smaller); err != nil {
		return 0, err
	}
	return smaller, p.syncFile(t.File)
}

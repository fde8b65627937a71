package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// budget divides a pool between volumes and permanent snapshots. Other snapshots do not count, because Maintain deletes
// them when their space is needed.
type budget struct {
	limit    int64 // the size that the pool can reach
	promised int64 // sum of the capacities of the volumes
	// permanent is the size of the distinct blocks of permanent snapshots. It includes those that a volume still
	// shares, so writes do not change it.
	permanent int64
}

func (b budget) capacity() int64 { return b.limit - headroom(b.limit) }

// charged returns the capacity that snapshots take. They may use a little of the headroom, so that an import into an
// empty volume also works in a pool that is fully reserved.
func (b budget) charged() int64 { return max(0, b.permanent-headroom(b.limit)/16) }

// fits reports whether every volume can be overwritten up to its capacity.
func (b budget) fits() bool { return b.promised+b.charged() <= b.capacity() }

// allow returns ErrNoSpace unless that remains true with more capacity and more blocks in permanent snapshots, or they
// need no space.
func (b budget) allow(capacity, permanent int64) error {
	next := budget{b.limit, b.promised + capacity, b.permanent + permanent}
	need := capacity + next.charged() - b.charged()
	if need <= 0 || next.fits() {
		return nil
	}
	return fmt.Errorf("%w: it requires %s, but of %s, volumes have reserved %s and manual and lost snapshots %s; "+
		"delete snapshots or volumes on the node, or enlarge its pool", ErrNoSpace, formatSize(need),
		formatSize(b.capacity()), formatSize(b.promised), formatSize(b.charged()))
}

// permanent reports whether only a user may delete a snapshot.
func (s Snapshot) permanent() bool { return s.Kind != Scheduled && s.Kind != Base }

// blockSet is a set of blocks on the pool's disk.
type blockSet struct {
	spans   []span // sorted and disjoint
	unknown int64  // bytes without a known address, which count as distinct
}

func (b blockSet) size() int64 {
	sum := b.unknown
	for _, s := range b.spans {
		sum += s.end - s.start
	}
	return sum
}

// with returns the union of b and the blocks of an image.
func (b blockSet) with(image []extent) blockSet {
	all := slices.Clone(b.spans)
	for _, e := range image {
		if e.address == unknownAddress {
			b.unknown += e.end - e.start
		} else {
			all = append(all, span{e.address, e.address + e.end - e.start})
		}
	}
	slices.SortFunc(all, func(x, y span) int { return cmp.Compare(x.start, y.start) })

	b.spans = nil
	for _, s := range all {
		if last := len(b.spans) - 1; last >= 0 && s.start <= b.spans[last].end {
			b.spans[last].end = max(b.spans[last].end, s.end)
		} else {
			b.spans = append(b.spans, s)
		}
	}
	return b
}

// extentsOf returns the extents of an image. One that cannot be read shares nothing, and a deleted one is empty.
func (p *Pool) extentsOf(image string) []extent {
	if f, err := os.Open(image); err == nil {
		defer f.Close() // read-only
		if all, err := p.sys.extents(f); err == nil {
			return all
		}
	}

	info, err := os.Stat(image)
	if err != nil {
		return nil
	}
	_, used := sizes(info)
	return []extent{{span{0, used}, unknownAddress}}
}

// footprint caches the blocks of a volume's permanent snapshots.
type footprint struct {
	blockSet
	images  map[string]int64 // modification times by path
	refused map[string]int64 // what each snapshot that was received but did not fit would add, by ID
}

// updateFootprint reads the extents of new snapshots, and of all if one has been deleted.
func (p *Pool) updateFootprint(old footprint, dir string, v Volume) footprint {
	next := footprint{old.blockSet, map[string]int64{}, map[string]int64{}}
	for _, s := range v.Snapshots {
		if !s.permanent() {
			continue
		}
		path := snapshotPath(dir, s.Name, imageSuffix)
		if info, err := os.Stat(path); err == nil {
			next.images[path] = info.ModTime().UnixNano()
		}
	}
	if old.images != nil && maps.Equal(old.images, next.images) {
		return old
	}

	known := old.images
	for path, modified := range old.images {
		if next.images[path] != modified {
			next.blockSet, known = blockSet{}, nil
		}
	}
	for path := range next.images {
		if _, ok := known[path]; !ok {
			next.blockSet = next.with(p.extentsOf(path))
		}
	}
	return next
}

// measure returns the present budget and the volumes. The caller holds p.admitting.
func (p *Pool) measure(ctx context.Context) (b budget, all []Volume, err error) {
	p.mu.Lock()
	all, _ = p.volumesLocked(ctx) // Maintain reports a volume that cannot be read
	b.promised = p.promised(all)
	root := p.root
	k, isKernel := p.sys.(*kernel)
	native := isKernel && root != "" && k.native()
	p.mu.Unlock()

	footprints, sizes := map[string]footprint{}, map[string]int64{}
	var overwritten int64
	for _, v := range all {
		dir := filepath.Join(root, v.ID)
		f := p.updateFootprint(p.footprints[v.ID], dir, v)
		footprints[v.ID], sizes[v.ID] = f, f.size()
		b.permanent += sizes[v.ID]

		if native && len(f.images) > 0 {
			current := p.extentsOf(currentImage(dir, v))
			overwritten += f.with(current).size() - blockSet{}.with(current).size()
		}
	}
	p.footprints = footprints
	p.snapshotSpace.Store(&sizes)

	p.mu.Lock()
	defer p.mu.Unlock()
	if isKernel {
		k.overwritten = overwritten
	}
	p.permanent = b.permanent
	b.limit, err = p.sys.limit()
	return b, all, err
}

// currentImage returns the path of a volume's live image, or of the snapshot that represents it.
func currentImage(dir string, v Volume) string {
	if s, ok := v.newest(); ok && !v.Primary {
		return snapshotPath(dir, s.Name, imageSuffix)
	}
	return filepath.Join(dir, liveFile)
}

// Measure updates and returns Status.Snapshots. It may take long, and does not delay Maintain. It must be called after
// Outdated signals, and about twice a minute.
func (p *Pool) Measure(ctx context.Context) (int64, error) {
	p.admitting.Lock()
	b, all, err := p.measure(ctx)
	p.admitting.Unlock()

	p.mu.Lock()
	root, tight := p.root, p.tightLocked()
	p.mu.Unlock()
	if tight { // Maintain then has little left to read when space runs out
		p.historyUsages(root, all)
	}
	return b.charged(), err
}

// SnapshotSpace returns the bytes that the manual and lost snapshots of a volume reserved at the last Measure.
func (p *Pool) SnapshotSpace(id string) int64 {
	if sizes := p.snapshotSpace.Load(); sizes != nil {
		return (*sizes)[id]
	}
	return 0
}

// Outdated returns a channel that receives a value when permanent snapshots have changed.
func (p *Pool) Outdated() <-chan struct{} { return p.outdated }

// outdateLocked signals Outdated. The caller holds p.mu until its change is complete.
func (p *Pool) outdateLocked() {
	select {
	case p.outdated <- struct{}{}:
	default:
	}
}

// added returns what an image in the directory of a volume would add to budget.permanent. The caller holds p.admitting
// and has called measure.
func (p *Pool) added(image string) int64 {
	f := p.footprints[filepath.Base(filepath.Dir(image))]
	return f.with(p.extentsOf(image)).size() - f.size()
}

// admitSnapshots calls commit if the budget allows images of distinct volumes to become snapshots like s.
func (p *Pool) admitSnapshots(ctx context.Context, s Snapshot, images []string, commit func() error) error {
	if !s.permanent() || s.Damaged { // a repair cannot wait for space
		return commit()
	}
	p.admitting.Lock()
	defer p.admitting.Unlock()
	b, _, err := p.measure(ctx)
	if err != nil {
		return err
	}

	var added int64
	for _, image := range images {
		added += p.added(image)
	}
	if err := b.allow(0, added); err != nil {
		return err
	}
	return commit()
}

// admitReceived is like admitSnapshots for a snapshot from another node, and remembers the size of one that it refuses.
func (r *receiver) admitReceived(ctx context.Context, s Snapshot, commit func() error) error {
	s.Damaged = false // the repair has happened
	err := r.admitSnapshots(ctx, s, []string{r.image}, commit)
	if errors.Is(err, ErrNoSpace) {
		r.admitting.Lock()
		defer r.admitting.Unlock()
		if f, ok := r.footprints[r.volume.ID]; ok {
			f.refused[s.ID] = r.added(r.image)
		}
	}
	return err
}

// checkReceivable avoids a transfer that admitReceived would refuse. size is that of the delta, if it is known.
func (r *receiver) checkReceivable(ctx context.Context, s Snapshot, size int64) error {
	if !s.permanent() {
		return nil
	}
	r.admitting.Lock()
	defer r.admitting.Unlock()
	b, _, err := r.measure(ctx)
	if err != nil {
		return err
	}
	return b.allow(0, max(min(size, MaxCapacity), r.footprints[r.volume.ID].refused[s.ID]))
}

// admitReplaced calls commit if the live image in dir may be kept as a permanent snapshot. source names the snapshot
// that replaces it, or is "" for new contents. The volumes with the IDs in earlier count as kept already.
//
// Recovery may exceed the budget: that of a damaged volume, and a restore for which the volume's owner has no other
// snapshot to delete.
func (p *Pool) admitReplaced(ctx context.Context, dir, source string, earlier []string, commit func() error) error {
	p.admitting.Lock()
	defer p.admitting.Unlock()
	b, _, err := p.measure(ctx)
	if err != nil {
		return err
	}

	deletable := maps.Clone(p.footprints[filepath.Base(dir)].images)
	delete(deletable, snapshotPath(dir, source, imageSuffix))
	lastResort := source != "" && len(deletable) == 0

	if !lastResort && !exists(filepath.Join(dir, damagedFile)) {
		added := p.added(filepath.Join(dir, liveFile))
		for _, id := range earlier {
			added += p.added(filepath.Join(filepath.Dir(dir), id, liveFile))
		}
		if err := b.allow(0, added); err != nil {
			return fmt.Errorf("keep the present contents as a snapshot: %w", err)
		}
	}
	return commit()
}

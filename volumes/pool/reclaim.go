package pool

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
)

// largestFirst reorders the scheduled snapshots in the result of expendable, so that each is the oldest of the volume
// whose remaining snapshots use the most space. The caller holds p.mu.
func (p *Pool) largestFirst(all []Volume, candidates []Reclaimed) {
	if i := slices.IndexFunc(candidates, func(r Reclaimed) bool { return r.Snapshot.Kind != Scheduled }); i >= 0 {
		candidates = candidates[:i]
	}
	if len(candidates) == 0 {
		return
	}

	usage := p.historyUsages(p.root, all)
	slices.SortStableFunc(candidates, func(a, b Reclaimed) int {
		return cmp.Compare(usage[b.Volume][b.Snapshot.Name], usage[a.Volume][a.Snapshot.Name])
	})
}

// differences has results of unshared by the IDs of two snapshots.
type differences map[[2]string]int64

// historyUsages returns historyUsage by volume ID, if several volumes have scheduled snapshots. It reuses the
// comparisons of the last call.
func (p *Pool) historyUsages(root string, all []Volume) map[string]map[string]int64 {
	all = slices.DeleteFunc(slices.Clone(all), func(v Volume) bool {
		return !slices.ContainsFunc(v.Snapshots, func(s Snapshot) bool { return s.Kind == Scheduled })
	})
	if len(all) < 2 {
		return nil
	}

	known, next := cmp.Or(p.differences.Load(), &differences{}), differences{}
	usage := map[string]map[string]int64{}
	for _, v := range all {
		usage[v.ID] = p.historyUsage(filepath.Join(root, v.ID), v, *known, next)
	}
	p.differences.Store(&next)
	return usage
}

// historyUsage returns, by name, the space that each snapshot and all newer ones use beyond the volume's current data.
// It adds its comparisons of snapshots to next.
func (p *Pool) historyUsage(dir string, v Volume, known, next differences) map[string]int64 {
	newer, newerID := currentImage(dir, v), ""
	usage := map[string]int64{}
	var sum int64
	for _, s := range slices.Backward(v.History()) {
		image, pair := snapshotPath(dir, s.Name, imageSuffix), [2]string{s.ID, newerID}
		size, ok := known[pair]
		var err error
		if !ok {
			size, err = p.unshared(image, newer, s.Capacity)
		}
		if err != nil { // space must be freed even if an image is unreadable
			size = s.Used
		} else if newerID != "" {
			next[pair] = size
		}

		sum += size
		usage[s.Name], newer, newerID = sum, image, s.ID
	}
	return usage
}

// outdatedBases returns the last checkpoints of intact, unmounted primaries that have changed since. expendable omits
// them, because it cannot tell them from a sealed state. The caller holds p.mu.
func (p *Pool) outdatedBases(all []Volume) (bases []Reclaimed) {
	for _, v := range all {
		dir := filepath.Join(p.root, v.ID)
		s, ok := v.Replicated()
		if !ok || !v.Primary || v.Mounted || exists(filepath.Join(dir, damagedFile)) {
			continue
		}
		size, err := p.unshared(snapshotPath(dir, s.Name, imageSuffix), currentImage(dir, v), s.Capacity)
		if err == nil && size > 0 {
			bases = append(bases, Reclaimed{v.ID, s})
		}
	}
	return bases
}

// unshared returns how much data in the first size bytes of an image is not shared with another image.
func (p *Pool) unshared(image, other string, size int64) (sum int64, err error) {
	a, err := os.Open(image)
	if err != nil {
		return 0, err
	}
	defer a.Close() // read-only
	b, err := os.Open(other)
	if err != nil {
		return 0, err
	}
	defer b.Close() // read-only

	changes, err := p.changes(b, a, size)
	for _, c := range changes {
		if !c.hole {
			sum += c.end - c.start
		}
	}
	return sum, err
}

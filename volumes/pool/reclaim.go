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

	usage := map[string]map[string]int64{}
	for _, v := range all {
		if slices.ContainsFunc(candidates, func(r Reclaimed) bool { return r.Volume == v.ID }) {
			usage[v.ID] = p.historyUsage(v)
		}
	}
	slices.SortStableFunc(candidates, func(a, b Reclaimed) int {
		return cmp.Compare(usage[b.Volume][b.Snapshot.Name], usage[a.Volume][a.Snapshot.Name])
	})
}

// historyUsage returns, by name, the space that each snapshot and all newer ones use beyond the volume's current data.
func (p *Pool) historyUsage(v Volume) map[string]int64 {
	dir := filepath.Join(p.root, v.ID)
	newer := filepath.Join(dir, liveFile)
	if current, ok := v.Replicated(); ok && !v.Primary {
		newer = snapshotPath(dir, current.Name, imageSuffix)
	}

	usage := map[string]int64{}
	var sum int64
	for _, s := range slices.Backward(v.History()) {
		image := snapshotPath(dir, s.Name, imageSuffix)
		size, err := p.unshared(image, newer, s.Capacity)
		if err != nil { // space must be freed even if an image is unreadable
			size = s.Used
		}
		sum += size
		usage[s.Name], newer = sum, image
	}
	return usage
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

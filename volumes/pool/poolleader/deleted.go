package poolleader

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// recordDeletedLocked replaces the deleted volumes that a node has kept.
func (t *Tracker) recordDeletedLocked(nodeID string, copies []api.DeletedCopy, date int64) {
	delete(t.deleted, nodeID)
	for _, d := range copies[:min(len(copies), api.MaxDeletedCopies)] {
		t.addDeletedLocked(nodeID, d, date)
	}
}

func (t *Tracker) addDeletedLocked(nodeID string, d api.DeletedCopy, date int64) {
	if d.Volume != nil && d.Volume.ID != "" {
		d.NodeID, d.ExpiresAt = nodeID, date+int64(d.Remaining)
		t.deleted[nodeID] = append(t.deleted[nodeID], d)
	}
}

// NoteDeleted records a copy that a node has just set aside, until its next report.
func (t *Tracker) NoteDeleted(nodeID string, d api.DeletedCopy, date int64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	same := func(o api.DeletedCopy) bool { return d.Volume != nil && o.Volume.ID == d.Volume.ID }
	if !slices.ContainsFunc(t.deleted[nodeID], same) {
		t.addDeletedLocked(nodeID, d, date)
	}
}

// Deleted returns what ready nodes have kept of deleted volumes, the latest deletion and the newest copy first.
func (t *Tracker) Deleted(snap *state.Snapshot) (all []api.DeletedCopy) {
	t.mu.Lock()
	for nodeID, copies := range t.deleted {
		if n := snap.Node(nodeID); n == nil || n.Removed() {
			delete(t.deleted, nodeID)
		} else if n.Status == state.NodeStatusReady {
			all = append(all, copies...)
		}
	}
	t.mu.Unlock()
	slices.SortFunc(all, compareDeleted)

	// After an adoption, a former replica may still have its copy. That is outdated, also after another deletion.
	latest := map[string]uint64{}
	volumes := slices.Collect(snap.Volumes())
	return slices.DeleteFunc(all, func(d api.DeletedCopy) bool {
		id := d.Volume.ID
		latest[id] = cmp.Or(latest[id], d.Volume.Index)
		adopted := func(v *state.Volume) bool { return !v.Deleted && v.HasData(id) }
		return d.Volume.Index != latest[id] || slices.ContainsFunc(volumes, adopted)
	})
}

func compareDeleted(a, b api.DeletedCopy) int {
	order := cmp.Or(cmp.Compare(b.Volume.Index, a.Volume.Index), cmp.Compare(a.Volume.ID, b.Volume.ID),
		cmp.Compare(b.Generation, a.Generation))
	switch {
	case order != 0 || a.Primary == b.Primary:
		return cmp.Or(order, cmp.Compare(a.NodeID, b.NodeID))
	case a.Primary:
		return -1
	}
	return 1
}

package pools

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/suggest"
	"github.com/drover-io/drover/state"
)

// Orphans returns the images on ready nodes that belong to no volume of the cluster. The copies of a former volume are
// adjacent, newest first.
func (t *Tracker) Orphans(snap *state.Snapshot) (all []api.OrphanedImage) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for nodeID, reports := range t.nodes {
		n := snap.Node(nodeID)
		if n == nil || n.Status != state.NodeStatusReady {
			continue
		}

		for _, r := range reports.volumes {
			if r.Status.Generation == 0 || r.Status.Removed || volumeOf(snap, &r) != nil {
				continue
			}
			owner := snap.VolumeOwner(r.Key)
			all = append(all, api.OrphanedImage{
				ID: r.ID, Name: owner.Name, Namespace: owner.Namespaces()[0], NodeID: n.ID, NodeName: n.Name,
				Generation: r.Status.Generation, Primary: r.Status.Live, CapacityMB: r.Status.CapacityMB,
			})
		}
	}

	slices.SortFunc(all, compareOrphans)
	return all
}

func compareOrphans(a, b api.OrphanedImage) int {
	order := cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID),
		cmp.Compare(b.Generation, a.Generation))
	switch {
	case order != 0 || a.Primary == b.Primary:
		return cmp.Or(order, cmp.Compare(a.NodeID, b.NodeID))
	case a.Primary:
		return -1
	}
	return 1
}

// presentKey returns the key of the volume that a node reports on, which may have been adopted under another name.
func presentKey(snap *state.Snapshot, s *api.PoolVolumeStatus) string {
	if s.Epoch != 0 { // the key is from an assignment
		return s.Key
	}
	for v := range snap.PoolVolumes() {
		if v.Pool.Adopted && v.Pool.ID == s.ID {
			return v.Key()
		}
	}
	return s.Key
}

// HiddenImages returns a warning for each volume that jobs can use although an orphan has its name. That happens if the
// orphan's node joins after the volume was created.
func HiddenImages(snap *state.Snapshot, orphans []api.OrphanedImage) (warnings []state.Problem) {
	seen := map[string]bool{}
	for _, o := range orphans {
		key := snap.VolumeKey(o.Namespace, o.Name, true)
		v := snap.Volume(key)
		declined := v != nil && v.Pool != nil && v.Pool.EmptyAllowed
		if seen[key] || declined || !snap.VolumeExists(key) || snap.AwaitsData(key) {
			continue
		}

		seen[key] = true
		adopt := "volume adopt --as " + suggest.Quote("old-"+o.Name)
		warnings = append(warnings, state.Problem{
			Kind: state.ProblemVolume, Subject: state.Subject{Type: "volume", Namespace: o.Namespace, ID: o.Name,
				Name: o.Name},
			What: "volume was created without earlier data of the same name",
			Why: fmt.Sprintf("Node %s has that data. To use it instead, stop the volume's jobs, delete the volume, "+
				"and run %s.", o.NodeName, suggest.Inline("volume adopt", o.Namespace, o.Name)),
			Suggestions: []state.Suggested{
				{Text: "Make it a separate volume", Command: suggest.Command(adopt, o.Namespace, o.Name)},
			},
		})
	}
	return warnings
}

// resolveName gives a report the key of the new volume that would hide its image. A name outside the default namespace
// can have another key than it had in the image's cluster, because an operator's job claims the bare one.
func resolveName(snap *state.Snapshot, r state.PoolReport) state.PoolReport {
	namespace, name := state.SplitVolumeKey(r.Key)
	if !r.Foreign || namespace == "" {
		return r
	}

	resolved := r
	resolved.Key = snap.VolumeKey(namespace, name, false)
	if snap.HidesImage(&resolved) {
		return resolved
	}
	return r
}

// replacesEmpty reports whether the image in a report may be wanted instead of a volume that is being created.
func replacesEmpty(snap *state.Snapshot, r *state.PoolReport) bool {
	return snap.AdoptsImage(r) || snap.HidesImage(r)
}

// awaitsAdoptionLocked reports whether Pending has a report that keeps the volume with a key from starting empty.
func (t *Tracker) awaitsAdoptionLocked(snap *state.Snapshot, key string) bool {
	for nodeID, reports := range t.nodes {
		if n := snap.Node(nodeID); n == nil || n.Removed() {
			continue
		}
		for _, r := range reports.volumes {
			r = resolveName(snap, r)
			if r.Key == key && replacesEmpty(snap, &r) {
				return true
			}
		}
	}
	return false
}

// possibleSuccessorLocked returns the name of a node that may have taken a volume over since the backup that the
// cluster was restored from, or "". a is the primary's assignment.
func (t *Tracker) possibleSuccessorLocked(snap *state.Snapshot, a *api.PoolAssignment) string {
	if primary := t.nodes[a.PrimaryID]; primary != nil && primary.volumes[a.ID].Restore == snap.Generation() {
		return ""
	}

	p, name := snap.Volume(a.Key).Pool, ""
	for n := range snap.PresentNodes() {
		reports := t.nodes[n.ID]
		silent := reports == nil && p.Member(n.ID) != nil
		ahead := reports != nil && reports.volumes[a.ID].Status.Generation > a.Generation
		if n.ID != a.PrimaryID && (silent || ahead) {
			name = n.Name
		}
	}
	return name
}

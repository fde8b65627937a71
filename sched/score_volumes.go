package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/pool/poolplan"
)

// linkedVolumes are volumes that belong on one node, because groups of a namespace mount them together.
type linkedVolumes struct {
	keys   []string
	users  map[*groupSpec]int // number of allocations
	poolMB int64              // for the volumes that do not exist yet
}

// volumeLinks holds the linkedVolumes of a namespace, by the key of each volume.
type volumeLinks map[string]*linkedVolumes

func newVolumeLinks(snap *state.Snapshot, namespace string) volumeLinks {
	links := volumeLinks{}
	for j := range snap.JobsByPrefix(namespace, "") {
		if j.Stop || j.ParentID != "" || state.OnEveryNode(j.Type) { // a parent stands for its runs
			continue
		}

		for i := range j.TaskGroups {
			if g := &j.TaskGroups[i]; len(g.Volumes) > 0 {
				links.addGroup(newGroupSpec(j, g).withVolumes(snap))
			}
		}
	}
	return links
}

func (links volumeLinks) addGroup(spec *groupSpec) {
	if !slices.ContainsFunc(spec.volumes, func(r state.VolumeRequest) bool { return r.PerAlloc }) {
		links.addAllocs(spec, 0, spec.count)
		return
	}
	for index := range spec.count {
		links.addAllocs(spec, index, 1)
	}
}

// addAllocs links the volumes of an allocation index, which count allocations use.
func (links volumeLinks) addAllocs(spec *groupSpec, index, count int) {
	snap, namespace := spec.volumeSnap, spec.job.Namespace
	set := &linkedVolumes{users: map[*groupSpec]int{spec: count}}

	for _, r := range spec.volumes {
		key := snap.VolumeKey(namespace, r.SourceOf(index), r.Named())
		v := snap.Volume(key)
		isLocal := v != nil && !v.Remote() || r.Type == state.VolumeTypeHost && !snap.VolumeExists(key)
		if !isLocal || r.At != "" {
			continue
		}

		if links[key] == nil {
			links[key] = &linkedVolumes{keys: []string{key}, users: map[*groupSpec]int{}}
			if v == nil {
				links[key].poolMB = r.CapacityMB
			}
		}
		set = links.merge(set, links[key])
	}
}

// merge adds the smaller of two sets to the larger, and returns that.
func (links volumeLinks) merge(a, b *linkedVolumes) *linkedVolumes {
	if a == b {
		return a
	}
	if len(a.keys) < len(b.keys) {
		a, b = b, a
	}

	a.keys, a.poolMB = append(a.keys, b.keys...), a.poolMB+b.poolMB
	for _, key := range b.keys {
		links[key] = a
	}
	for spec, count := range b.users {
		a.users[spec] += count
	}
	return a
}

// linkedVolumes returns the set to which the allocation being placed adds a pool volume, if other groups use it too.
func (s *search) linkedVolumes() *linkedVolumes {
	for _, v := range s.layout.newVolumes(s.spec, max(0, s.slot-1), nil) {
		if v.Pool == nil { // see volumeSetReason
			continue
		}

		l := s.layout.ledger()
		if l.links[v.Namespace] == nil {
			l.links[v.Namespace] = newVolumeLinks(l.snap, v.Namespace)
		}
		if set := l.links[v.Namespace][v.Key()]; set != nil && len(set.users) > 1 {
			return set
		}
	}
	return nil
}

// linkedVolumesScorer creates a pool volume where the other groups that need it can run. It is not a filter, so that a
// job that fits nowhere does not block those whose volumes it mounts.
type linkedVolumesScorer struct{}

func (linkedVolumesScorer) name(*search) string { return "shared-volumes" }

func (linkedVolumesScorer) applies(s *search) bool { return s.linkedVolumes() != nil }

func (linkedVolumesScorer) score(s *search, pos int) float64 {
	if set := s.linkedVolumes(); set != nil && set.belongsOn(s.candidateAt(pos)) {
		return stickyWeight
	}
	return 0
}

func (sc linkedVolumesScorer) detail(s *search, pos int) string {
	if sc.score(s, pos) > 0 {
		return "suits the other groups that mount its volumes"
	}
	return "does not suit the other groups that mount its volumes"
}

// belongsOn reports whether a node has one of the volumes or, if none exists, can take all of them and their users.
func (set *linkedVolumes) belongsOn(n *candidateNode) bool {
	if id := n.layout.nodeOf(set.keys); id != "" {
		return id == n.node.ID
	}

	var need resources
	for spec, count := range set.users {
		if !spec.matchesClass(n) || failedChecks(spec.uniqueChecks, n.node) != nil {
			return false
		}
		need = plus(need, spec.resourcesOf(count, n.node))
	}
	return fitsIn(need, n.available) && poolplan.Trouble(n.node, set.poolMB, n.layout.pools.used[n.node.ID]) == nil
}

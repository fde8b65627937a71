package sched

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// volumeSet is a set of groups of one job that must run on the same node, because volumes connect them.
type volumeSet struct {
	specs []*groupSpec
	keys  []string
}

func (set *volumeSet) has(spec *groupSpec) bool {
	return slices.ContainsFunc(set.specs, func(o *groupSpec) bool { return o.group.Name == spec.group.Name })
}

func (set *volumeSet) groupNames() string {
	var names []string
	for _, spec := range set.specs {
		names = append(names, spec.group.Name)
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// volumeSets partitions the groups with volumes. It returns nothing unless one of them has volume.create.
func volumeSets(specs []*groupSpec) (sets []*volumeSet) {
	if !slices.ContainsFunc(specs, (*groupSpec).createsVolumes) {
		return nil
	}

	seen := map[string]bool{} // a group's stable version follows its current one
	for _, spec := range specs {
		own := &volumeSet{specs: []*groupSpec{spec}, keys: spec.localVolumeKeys()}
		if seen[spec.group.Name] || len(own.keys) == 0 {
			continue
		}
		seen[spec.group.Name] = true

		sets = append(slices.DeleteFunc(sets, func(other *volumeSet) bool {
			connected := slices.ContainsFunc(other.keys, func(k string) bool { return slices.Contains(own.keys, k) })
			if connected {
				own.specs, own.keys = append(other.specs, own.specs...), append(other.keys, own.keys...)
			}
			return connected
		}), own)
	}
	return sets
}

func (spec *groupSpec) createsVolumes() bool {
	return slices.ContainsFunc(spec.volumes, func(r state.VolumeRequest) bool { return r.Create })
}

// localVolumeKeys returns the volumes that all allocations of the group mount, and that are or will be on one node.
func (spec *groupSpec) localVolumeKeys() (keys []string) {
	snap := spec.volumeSnap
	for _, r := range spec.volumes {
		if snap == nil || r.PerAlloc || r.At != "" {
			continue
		}

		key := snap.VolumeKey(spec.job.Namespace, r.Source, r.Named())
		exists := snap.Volume(key) != nil && !snap.Volume(key).Remote()
		if exists || snap.NewVolume(spec.job.Namespace, &r, 0) != nil {
			keys = append(keys, key)
		}
	}
	return keys
}

// nodeOf returns the ID of the node that has one of the volumes or gets it in this pass, or "".
func (jl *jobLayout) nodeOf(keys []string) string {
	for _, key := range keys {
		if id := jl.snap.VolumeNode(key); id != "" {
			return id
		}
		if c := jl.ledger().created[key]; c.placements > 0 {
			return c.nodeID
		}
	}
	return ""
}

// nodeOfPaths returns the ID of the node on which a group of the set has data in a path, or "".
func (jl *jobLayout) nodeOfPaths(set *volumeSet) string {
	for _, spec := range set.specs {
		if at, ok := jl.data[spec.group.Name][0]; ok && path.IsAbs(at.Volume) {
			return at.Node.ID
		}
	}
	return ""
}

// volumeSetReason keeps an allocation off a node if that would leave no node for another group of its job. Groups are
// placed one after another, and those with dependencies much later, but a directory stays where the first one put it.
func volumeSetReason(spec *groupSpec, n *candidateNode) reason {
	jl := n.layout
	if jl == nil || jl.snap == nil || len(jl.sets) == 0 || jl.nodeOf(spec.localVolumeKeys()) != "" {
		return nil
	}

	room := minus(n.available, jl.promised(n))
	i := slices.IndexFunc(jl.sets, func(set *volumeSet) bool { return set.has(spec) })
	if i < 0 {
		return promiseReason(spec, n, room)
	}

	set := jl.sets[i]
	switch id := cmp.Or(jl.nodeOf(set.keys), jl.nodeOfPaths(set)); {
	case id == n.node.ID:
		return nil
	case id != "":
		name := cmp.Or(jl.snap.Node(id), &state.Node{Name: id}).Name
		return asReason(&state.VolumeTrouble{
			Text:   fmt.Sprintf("the volumes of %s are on node %s", set.groupNames(), name),
			Remedy: "free up capacity on that node, or move the volumes with `drover volume move`"})
	case len(set.specs) == 1 && spec.count <= 1:
		return promiseReason(spec, n, room)
	}

	if obstacle := set.obstacle(spec, n, room); obstacle != "" {
		return asReason(&state.VolumeTrouble{
			Text:   fmt.Sprintf("all allocations of %s need the node of their volumes: %s", set.groupNames(), obstacle),
			Remedy: "make them fit on one node, or use a network share"})
	}
	return nil
}

// promiseReason rejects a node on which an allocation fits only by taking resources that are promised to others.
func promiseReason(spec *groupSpec, n *candidateNode, room resources) reason {
	need := spec.resourcesOn(n.node)
	if fitsIn(need, room) || !fitsIn(need, n.available) {
		return nil
	}
	return asReason(&state.VolumeTrouble{Text: "its free resources are needed by groups whose volumes are on it",
		Remedy: "lower the resources of the job's tasks, or add a node"})
}

// promised returns the resources of the groups that have their volumes on a node, fit there, and have yet to start.
func (jl *jobLayout) promised(n *candidateNode) (sum resources) {
	for _, set := range jl.sets {
		if jl.nodeOf(set.keys) != n.node.ID {
			continue
		}
		for _, spec := range set.specs {
			if more := plus(sum, spec.missingOn(n)); fitsIn(more, n.available) && !jl.wasPlaced(spec) {
				sum = more
			}
		}
	}
	return sum
}

func (jl *jobLayout) wasPlaced(spec *groupSpec) bool {
	for a := range jl.snap.AllocsByJob(spec.job.Namespace, spec.job.ID) {
		if a.TaskGroup == spec.group.Name && !a.TerminalDesired() {
			return true
		}
	}
	return false
}

// missingOn returns the resources of those of the group's allocations that are not on a node.
func (spec *groupSpec) missingOn(n *candidateNode) resources {
	return spec.resourcesOf(max(0, spec.count-n.layout.nodes[spec.group.Name][n.pos]), n.node)
}

// resourcesOf returns the resources of a number of the group's allocations on a node.
func (spec *groupSpec) resourcesOf(count int, n *state.Node) resources {
	each := spec.resourcesOn(n)
	return resources{CPU: count * each.CPU, MemoryMB: count * each.MemoryMB, DiskMB: count * each.DiskMB}
}

// obstacle returns why the set does not fit on a node, or "". The other filters judge the group that is being placed.
func (set *volumeSet) obstacle(placing *groupSpec, n *candidateNode, room resources) string {
	anySlot := *n
	anySlot.slot = 0

	var need resources
	for _, spec := range set.specs {
		need = plus(need, spec.missingOn(n))
		arrives := spec.count > 0 && n.layout.nodes[spec.group.Name][n.pos] == 0
		if !arrives || spec.group.Name == placing.group.Name {
			continue
		}
		if why := otherReasons(spec, &anySlot); len(why) > 0 {
			return "group " + spec.group.Name + ": " + why[0].text(spec)
		}
	}

	if !fitsIn(need, room) {
		return fmt.Sprintf("together they require %d MHz, %d MiB of memory and %d MiB of disk", need.CPU,
			need.MemoryMB, need.DiskMB)
	}
	return ""
}

// otherReasons returns why the filters other than volumeFilter reject a node.
func otherReasons(spec *groupSpec, n *candidateNode) (reasons []reason) {
	for _, f := range classFilters {
		reasons = append(reasons, f.rejects(spec, n)...)
	}
	for _, f := range nodeFilters {
		if f != (volumeFilter{}) {
			reasons = append(reasons, f.rejects(spec, n)...)
		}
	}
	return reasons
}

// plannedVolumes returns PlanView.NewVolumes. It places the groups that wait for a dependency if that decides on a
// node, so it must be the last use of the outcome.
func (o *outcome) plannedVolumes() (nodes map[string]string) {
	jl := o.layout
	for _, set := range jl.sets {
		for i := range o.groups {
			if g := &o.groups[i]; set.has(g.spec) && jl.nodeOf(set.keys) == "" {
				g.search.place([]request{{kind: requestMissing}}, 0)
			}
		}

		for _, key := range set.keys {
			if jl.snap.VolumeExists(key) || jl.snap.AwaitsData(key) || len(jl.snap.UnlistedCopies(key)) > 0 {
				continue
			}
			if nodes == nil {
				nodes = map[string]string{}
			}
			_, name := state.SplitVolumeKey(key)
			nodes[name] = jl.nodeOf(set.keys)
		}
	}
	return nodes
}

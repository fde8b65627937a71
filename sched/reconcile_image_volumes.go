package sched

import (
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// A Compose service that sets no max_surge starts first, unless its image has a VOLUME, whose data only a stopped
// allocation can pass on. Only the node knows the image, so without its report the old allocation stops first.

// takesOverFrom reports whether an allocation of the group must wait for old to stop, to get its image volumes. old may
// be nil.
func (spec *groupSpec) takesOverFrom(old *state.Alloc) bool {
	return spec.orderByImage && old != nil && !imagevolume.Absent(old) && spec.mayPassOn(old)
}

// mayPassOn reports whether an allocation's version passes its image volumes on, or is unknown. Nodes report nothing
// about those of other versions.
func (spec *groupSpec) mayPassOn(old *state.Alloc) bool {
	if spec.volumeSnap == nil {
		return true
	}

	v := spec.volumeSnap.JobVersion(old.Namespace, old.JobID, old.JobVersion)
	return v == nil || v.Group(old.TaskGroup) == nil || imagevolume.PassedOn(v, v.Group(old.TaskGroup))
}

// passesImageVolumes reports whether the old allocation must stop first. One that has to move loses them anyway.
func (m *replacement) passesImageVolumes() bool {
	return m.to.takesOverFrom(m.old) && (!m.migrates || imagevolume.Kept(m.old))
}

func (g *groupDiff) passesImageVolumes() bool {
	return slices.ContainsFunc(g.replacements, func(m replacement) bool { return m.passesImageVolumes() })
}

// adoptionReason keeps the first allocation with an image volume on the node that has its directory.
func adoptionReason(spec *groupSpec, r *state.VolumeRequest, n *candidateNode) reason {
	if !r.ForImage() || n.layout == nil || n.layout.snap == nil || n.slot == 0 {
		return nil
	}

	index := n.slot - 1
	return asReason(imagevolume.AdoptionTrouble(n.layout.snap, keyOf(spec.job), spec.group.Name, index, r, n.node.ID))
}

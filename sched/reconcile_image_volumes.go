package sched

import (
	"slices"

	"github.com/drover-io/drover/internal/task/imagevolume"
	"github.com/drover-io/drover/state"
)

// A Compose service that sets no max_surge starts first, unless its image has a VOLUME, whose data only a stopped
// allocation can pass on. Only the node knows the image, so without its report the old allocation stops first.

// takesOverFrom reports whether an allocation of the group must wait for old to stop, to get its image volumes. old may
// be nil.
func (spec *groupSpec) takesOverFrom(old *state.Alloc) bool {
	return spec.orderByImage && old != nil && !imagevolume.Absent(old)
}

// passesImageVolumes reports whether the old allocation must stop first. One that has to move loses them anyway.
func (m *replacement) passesImageVolumes() bool {
	return m.to.takesOverFrom(m.old) && (!m.migrates || imagevolume.Kept(m.old))
}

func (g *groupDiff) passesImageVolumes() bool {
	return slices.ContainsFunc(g.replacements, func(m replacement) bool { return m.passesImageVolumes() })
}

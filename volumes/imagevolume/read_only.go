package imagevolume

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// WithReadOnlyVolumes returns a group in which a Compose service's volumes are read-only if all their mounts are, so
// that they do not make it stop first. The conversion cannot mark them, because the node may have to prepare their
// files.
func WithReadOnlyVolumes(job *state.Job, g *state.TaskGroup) *state.TaskGroup {
	if len(g.Volumes) == 0 || g.Update.MaxSurge != nil || !PassedOn(job, g) {
		return g
	}

	marked := *g
	marked.Volumes = maps.Clone(g.Volumes)
	for name, v := range g.Volumes {
		writes := func(m state.VolumeMount) bool { return m.Volume == name && !m.ReadOnly }
		hasWriter := slices.ContainsFunc(g.Tasks, func(t state.Task) bool {
			return slices.ContainsFunc(t.VolumeMounts, writes)
		})
		if !hasWriter && !v.SingleWriter() {
			v.ReadOnly = true
			marked.Volumes[name] = v
		}
	}
	return &marked
}

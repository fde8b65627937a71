package server

import (
	"slices"

	"github.com/drover-io/drover/internal/feature"
	"github.com/drover-io/drover/state"
)

// confineNewVolumes sets Create on a confined caller's requests for new pool volumes. Without it, the job would mount a
// host_volume of the same name that a node declares before the job is placed. Later versions keep it, whoever submits
// them, because a change would restart the tasks.
func (c *call) confineNewVolumes(snap *state.Snapshot, job *state.Job) {
	confined := c.grant.Confined(c.rt.Capability, job.Namespace) && allSupportCreate(snap)
	old := snap.Job(job.Namespace, job.ID)
	isHostVolume := func(name string) bool {
		key := snap.VolumeKey(job.Namespace, name, false)
		return snap.Volume(key) == nil && snap.OffersHostVolume(key)
	}

	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for label, r := range g.Volumes {
			if r.CapacityMB == 0 || r.Create || slices.ContainsFunc(r.Names(g.MaxCount()), isHostVolume) {
				continue // checkConfined decides about a declared host volume
			}

			before := storedRequest(old, g.Name, label)
			same := before.Source == r.Source && before.PerAlloc == r.PerAlloc && before.CapacityMB > 0

			name := r.SourceOf(0)
			key := snap.VolumeKey(job.Namespace, name, false)
			isNew := snap.Volume(key) == nil || r.PerAlloc && !same
			_, granted := c.grant.Mount(state.VolumeUse{Name: name, ReadOnly: r.ReadOnly})

			kept := same && before.Create && before.Origin == ""
			r.Create = kept || confined && isNew && !granted && key == state.BareVolumeKey(name)
			g.Volumes[label] = r
		}
	}
}

// storedRequest returns a volume block of a job, which may be nil, or the zero value.
func storedRequest(job *state.Job, group, label string) state.VolumeRequest {
	if job == nil || job.Group(group) == nil {
		return state.VolumeRequest{}
	}
	return job.Group(group).Volumes[label]
}

// allSupportCreate reports whether VolumeRequest.Create keeps a job from no node that is up.
func allSupportCreate(snap *state.Snapshot) bool {
	for n := range snap.PresentNodes() {
		if n.Level < feature.Docker && n.Status != state.NodeStatusDown {
			return false
		}
	}
	return snap.Level() >= feature.Docker
}

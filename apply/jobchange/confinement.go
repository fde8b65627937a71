package jobchange

import (
	"maps"
	"slices"

	"github.com/drover-io/drover/state"
)

// WithoutConfinement returns a copy of a job without VolumeRequest.NoHostVolume. The cluster sets that field in a new
// version when a confined token submits, starts or scales the job, although the user has changed nothing.
func WithoutConfinement(j *state.Job) *state.Job {
	bare := *j
	bare.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range bare.TaskGroups {
		g := &bare.TaskGroups[i]
		g.Volumes = maps.Clone(g.Volumes)
		for label, r := range g.Volumes {
			r.NoHostVolume = false
			g.Volumes[label] = r
		}
	}
	return &bare
}

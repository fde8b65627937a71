package state

import (
	"maps"
	"slices"
)

// DenyHostVolumes sets NoHostVolume on the volume blocks with the given sources. j may be a shallow copy of a row.
func (j *Job) DenyHostVolumes(sources []string) {
	if len(sources) == 0 {
		return
	}

	j.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		g.Volumes = maps.Clone(g.Volumes)
		for label, r := range g.Volumes {
			if !r.Create && slices.Contains(sources, r.Source) {
				r.NoHostVolume = true
				g.Volumes[label] = r
			}
		}
	}
}

// DeniedHostVolumes returns the sources of the volume blocks with NoHostVolume, in any order. j may be nil. A revert
// keeps them denied, because a version from before level 6 does not record whether its submitter was confined.
func (j *Job) DeniedHostVolumes() (sources []string) {
	if j == nil {
		return nil
	}

	for i := range j.TaskGroups {
		for _, r := range j.TaskGroups[i].Volumes {
			if r.NoHostVolume {
				sources = append(sources, r.Source)
			}
		}
	}
	return sources
}

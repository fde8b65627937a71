package jobfile

import (
	"maps"

	"github.com/drover-io/drover/state"
)

// keepImageVolumes gives a job that was parsed from a stored file what imagevolume.Keep has done to the stored job.
func keepImageVolumes(parsed, stored *state.Job) {
	for _, from := range stored.TaskGroups {
		g := parsed.Group(from.Name)
		if g == nil || !from.HasImageVolumes() {
			continue
		}

		*g = g.WithoutImageVolumes()
		added := maps.Clone(from.Volumes)
		maps.DeleteFunc(added, func(_ string, r state.VolumeRequest) bool { return !r.ForImage() })
		maps.Copy(added, g.Volumes)
		g.Volumes = added
		g.StopFirst()

		for _, source := range from.Tasks {
			for _, m := range source.VolumeMounts {
				if t := g.Task(source.Name); t != nil && m.ForImage() {
					t.VolumeMounts = append(t.VolumeMounts, m)
				}
			}
		}
	}
}

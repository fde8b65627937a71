package state

import (
	"maps"
	"slices"
	"strings"
)

// ImageVolumePrefix starts the label of a volume block that the cluster has added for a VOLUME of a task's image. From
// level 8 on.
const ImageVolumePrefix = "image:"

// ForImage reports whether the cluster has added the request for a VOLUME of an image.
func (v *VolumeRequest) ForImage() bool { return strings.HasPrefix(v.Name, ImageVolumePrefix) }

// ForImage reports whether the cluster has added the mount for a VOLUME of the task's image.
func (m VolumeMount) ForImage() bool { return strings.HasPrefix(m.Volume, ImageVolumePrefix) }

// HasImageVolumes reports whether a task of the group has a mount that is ForImage.
func (g *TaskGroup) HasImageVolumes() bool {
	mounts := func(t Task) bool { return slices.ContainsFunc(t.VolumeMounts, VolumeMount.ForImage) }
	return slices.ContainsFunc(g.Tasks, mounts)
}

// WithoutImageVolumes returns a copy of the group without the requests and mounts that are ForImage. It has its own
// Volumes, Tasks and VolumeMounts.
func (g *TaskGroup) WithoutImageVolumes() TaskGroup {
	bare := *g
	bare.Volumes = maps.Clone(g.Volumes)
	maps.DeleteFunc(bare.Volumes, func(_ string, r VolumeRequest) bool { return r.ForImage() })

	bare.Tasks = slices.Clone(g.Tasks)
	for i := range bare.Tasks {
		t := &bare.Tasks[i]
		t.VolumeMounts = slices.DeleteFunc(slices.Clone(t.VolumeMounts), VolumeMount.ForImage)
	}
	return bare
}

// StopFirst makes updates of the group stop an allocation before they start its replacement, as image volumes require.
func (g *TaskGroup) StopFirst() {
	g.Update.Canary, g.Update.AutoPromote = 0, false
	if _, startsFirst := g.Surge(); startsFirst {
		g.Update.MaxSurge = nil
	}
}

package imagevolume

import (
	"fmt"
	"maps"
	"slices"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

// Without returns a shallow copy of a job without the volumes that Keep has added.
func Without(j *state.Job) *state.Job {
	bare := *j
	bare.TaskGroups = slices.Clone(j.TaskGroups)
	for i := range bare.TaskGroups {
		bare.TaskGroups[i] = j.TaskGroups[i].WithoutImageVolumes()
	}
	return &bare
}

// CheckKept returns a *Refusal if a version lacks a volume that Keep would carry over from the stored job. It is for
// the versions that are stored again as they are.
func CheckKept(snap *state.Snapshot, version *state.Job) error {
	kept := *version
	if _, err := Keep(snap, &kept, nil); err != nil {
		return err
	}

	for i, g := range kept.TaskGroups {
		for _, label := range slices.Sorted(maps.Keys(g.Volumes)) {
			request := g.Volumes[label]
			if version.TaskGroups[i].Volumes[label].Source != request.Source {
				return &Refusal{
					Problem: fmt.Sprintf("version %d of job %q would run without volume %q, which has the data of its "+
						"image's VOLUME", version.Version, version.ID, request.SourceOf(0)),
					Remedy: "apply the earlier files, or use " +
						wording.InlineCommand("job revert", version.Namespace, version.ID),
				}
			}
		}
	}
	return nil
}

// AdoptionTrouble returns why an image volume must not be created on a node, or nil. It has to start on the node where
// the replica's last allocation has the directory.
func AdoptionTrouble(snap *state.Snapshot, k state.JobKey, group string, index int, r *state.VolumeRequest,
	nodeID string) *state.VolumeTrouble {
	if !r.ForImage() || snap.Level() < feature.KeptImageVolumes {
		return nil
	}
	name, job := r.SourceOf(index), snap.Job(k.Namespace, k.ID)
	if job == nil || snap.Volume(snap.VolumeKey(k.Namespace, name, false)) != nil {
		return nil
	}

	last := Residents(snap, job, group)[index]
	if last == nil || last.NodeID == nodeID || Absent(last) || mounts(snap, last, name) {
		return nil
	}
	if n := snap.Node(last.NodeID); n == nil || n.Removed() {
		return nil
	}
	return &state.VolumeTrouble{
		Text: fmt.Sprintf("the data of its image's VOLUME is on node %s", last.NodeName),
		Remedy: "let it start there once; or, to start without that data, run " +
			wording.InlineCommand("volume create", k.Namespace, name),
	}
}

// MayFallBack reports whether a group may be returning from a failed version with image volumes to one without. The
// directories of that one are on the node of its Residents.
func MayFallBack(snap *state.Snapshot, job *state.Job, g *state.TaskGroup) bool {
	if !job.AutoReverted() {
		return g.HasImageVolumes()
	}

	failed := snap.JobVersion(job.Namespace, job.ID, job.Version-1)
	return failed != nil && failed.Group(g.Name) != nil && failed.Group(g.Name).HasImageVolumes()
}

// mounts reports whether an allocation has the volume with a name.
func mounts(snap *state.Snapshot, a *state.Alloc, name string) bool {
	version := snap.JobVersion(a.Namespace, a.JobID, a.JobVersion)
	if version == nil || version.Group(a.TaskGroup) == nil {
		return true // assume that nothing has changed
	}

	requests := version.Group(a.TaskGroup).VolumeRequests()
	return slices.ContainsFunc(requests, func(r state.VolumeRequest) bool { return r.SourceOf(a.Index) == name })
}

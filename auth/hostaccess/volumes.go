package hostaccess

import (
	"fmt"

	"github.com/drover-io/drover/auth"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// ungrantedVolumes returns the mounts of a job that none of the caller's host_volume rules grants, by volume key.
func ungrantedVolumes(snap *state.Snapshot, caller *auth.Rights, job *state.Job) map[string]state.VolumeUse {
	uses := map[string]state.VolumeUse{}
	for _, use := range job.VolumeUses() {
		if _, granted := caller.Mount(use); !granted {
			uses[snap.VolumeKey(job.Namespace, use.Name, use.Named)] = use
		}
	}
	return uses
}

// unsafeVolumes lists the volumes through which a new version could get privileges indirectly: those that may turn out
// to be host volumes, and those of privileged jobs, which may keep their programs or credentials in them.
func unsafeVolumes(snap *state.Snapshot, caller *auth.Rights, job *state.Job) (uses []string) {
	uses = UndefinedVolumes(snap, caller, job)

	added := ungrantedVolumes(snap, caller, job)
	if old := snap.Job(job.Namespace, job.ID); old != nil { // an operator's backup job must not block its updates
		for key := range ungrantedVolumes(snap, caller, old) {
			delete(added, key)
		}
	}
	if len(added) > 0 {
		uses = append(uses, privilegedVolumes(snap, caller, added)...)
	}
	return uses
}

// UndefinedVolumes lists the volumes of a job that do not exist, and so may turn out to be host volumes.
func UndefinedVolumes(snap *state.Snapshot, caller *auth.Rights, job *state.Job) (uses []string) {
	mounts := ungrantedVolumes(snap, caller, job)
	for key, name := range missingVolumes(snap, job) {
		if _, ungranted := mounts[key]; ungranted {
			uses = append(uses, fmt.Sprintf("volume %q, which does not exist (give it a capacity, or have it created "+
				"with %s)", name, wording.InlineCommand("volume create", job.Namespace, name)))
		}
	}
	return sortedSet(uses)
}

// missingVolumes returns the names of the volumes that a job needs, does not create and cannot find, by key.
func missingVolumes(snap *state.Snapshot, job *state.Job) map[string]string {
	names := map[string]string{}
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for _, r := range g.Volumes {
			for _, name := range r.Names(g.MaxCount()) {
				key := snap.VolumeKey(job.Namespace, name, false)
				if r.CapacityMB == 0 && !r.Create && snap.Volume(key) == nil && !snap.OffersHostVolume(key) {
					names[key] = name
				}
			}
		}
	}
	return names
}

// privilegedVolumes describes those of the given volumes that a privileged job mounts.
func privilegedVolumes(snap *state.Snapshot, caller *auth.Rights, volumes map[string]state.VolumeUse) (uses []string) {
	for other := range snap.Jobs() {
		for _, theirs := range other.VolumeUses() {
			ours, shared := volumes[snap.VolumeKey(other.Namespace, theirs.Name, theirs.Named)]
			if shared && isOutOfReach(snap, caller, other) {
				uses = append(uses, fmt.Sprintf("volume %q of a privileged job", ours.Name))
			}
		}
	}
	return uses
}

// volumesOfPrivilegedGroups describes the volumes that a part of a job writes and a privileged group of it mounts.
func volumesOfPrivilegedGroups(snap *state.Snapshot, caller *auth.Rights, job, part *state.Job) (uses []string) {
	written := map[string]bool{} // by volume key
	for _, use := range part.VolumeUses() {
		if _, granted := caller.Mount(use); !granted && !use.ReadOnly {
			written[snap.VolumeKey(job.Namespace, use.Name, use.Named)] = true
		}
	}

	for i := range job.TaskGroups {
		other := withOnly(job, &job.TaskGroups[i])
		for _, use := range other.VolumeUses() {
			if written[snap.VolumeKey(job.Namespace, use.Name, use.Named)] && isOutOfReach(snap, caller, other) {
				uses = append(uses, fmt.Sprintf("volume %q of a privileged group", use.Name))
			}
		}
	}
	return sortedSet(uses)
}

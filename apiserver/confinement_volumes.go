package apiserver

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// keepConfinement replaces NoHostVolume in a submitted job. Later versions keep it until there is such a host_volume,
// so that the job does not change with its submitter.
func keepConfinement(snap *state.Snapshot, job *state.Job) {
	old := snap.Job(job.Namespace, job.ID)
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for label, r := range g.Volumes {
			before := storedRequest(old, g.Name, label)
			kept := before.NoHostVolume && before.Source == r.Source
			r.NoHostVolume = kept && !r.Create && !hasHostVolume(snap, job.Namespace, r.Names(g.MaxCount()))
			g.Volumes[label] = r
		}
	}
}

// confineVolumes sets NoHostVolume on the requests that no host_volume rule grants to a confined caller. Without it,
// the job would mount a host_volume that gets the name later. It must follow any change to the counts.
func (c *call) confineVolumes(snap *state.Snapshot, job *state.Job) error {
	if !c.grant.Confined(c.rt.Capability, job.Namespace) {
		return nil
	}

	var sources []string
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for label, r := range g.Volumes {
			names := r.Names(g.MaxCount())
			ungranted := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
				_, granted := c.grant.Mount(state.VolumeUse{Name: name, ReadOnly: !g.Writes(label)})
				return granted
			})
			if len(ungranted) == 0 || r.Create { // Create has the same effect
				continue
			}

			// NoHostVolume would deny the granted names too. checkConfined refuses an ungranted host volume.
			if hasHostVolume(snap, job.Namespace, names) && !hasHostVolume(snap, job.Namespace, ungranted) {
				return c.refuseUses(job.Namespace, "job "+job.ID, []string{fmt.Sprintf("volume %q in a per_alloc "+
					"block of host volumes (have a host_volume rule grant all its names)", ungranted[0])})
			}
			sources = append(sources, r.Source)
		}
	}
	job.DenyHostVolumes(sources)
	return nil
}

// confineRevert gives a command the effect of confineVolumes on the versions that it restores.
func (c *call) confineRevert(snap *state.Snapshot, cmd *state.RevertStack) error {
	denied := map[string][]string{}
	for _, a := range revertedJobs(snap, *cmd) {
		job := specOf(a.Job)
		job.InheritCount(snap.Job(job.Namespace, job.ID))
		if err := c.confineVolumes(snap, job); err != nil {
			return err
		}
		if sources := job.DeniedHostVolumes(); len(sources) > 0 {
			denied[job.ID] = sources
			cmd.NoHostVolumes = &denied
		}
	}
	return nil
}

// scalesDown reports whether a scaled copy of a job raises no count. It then mounts nothing new, and must not differ in
// anything else to be exempt from the limits of its namespace.
func scalesDown(old, job *state.Job) bool {
	return !old.Stop && !slices.ContainsFunc(job.TaskGroups, func(g state.TaskGroup) bool {
		return g.Count > old.Group(g.Name).Count
	})
}

func hasHostVolume(snap *state.Snapshot, namespace string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return snap.IsHostVolume(snap.VolumeKey(namespace, name, false))
	})
}

// storedRequest returns a volume block of a job, which may be nil, or the zero value.
func storedRequest(job *state.Job, group, label string) state.VolumeRequest {
	if job == nil || job.Group(group) == nil {
		return state.VolumeRequest{}
	}
	return job.Group(group).Volumes[label]
}

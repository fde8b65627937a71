package apiserver

import (
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// semanticsOf returns the semantics to store with a policy. An update that names none keeps the stored ones, so that
// Terraform, or an edit of the original file, does not widen an imported policy.
func semanticsOf(snap *state.Snapshot, p *state.ACLPolicy) string {
	if old := snap.ACLPolicy(p.Name); old != nil && p.Semantics == "" {
		return old.Semantics
	}
	return p.Semantics
}

// roleName returns the name of the role that has the given name, or had that ID in Nomad.
func roleName(snap *state.Snapshot, id string) string {
	if snap.ACLRole(id) != nil {
		return id
	}
	for r := range snap.ACLRoles() {
		if r.NomadID != "" && r.NomadID == id {
			return r.Name
		}
	}
	return id
}

// checkHostVolumeRules returns an error if a job mounts a host volume that no rule grants. Like Nomad, it does not
// check a job that is only scaled or dispatched.
func (c *call) checkHostVolumeRules(job *state.Job) error {
	if c.rt.Capability != api.CapSubmitJob {
		return nil
	}

	snap := c.s.b.State.Snapshot()
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		for _, r := range job.VolumeRequests(g) {
			if !r.Named() { // the volume block counts, even if no task writes to it
				r.ReadOnly = r.ReadOnly && g.Volumes[r.Name].ReadOnly
			}
			_, granted := c.grant.Mount(state.VolumeUse{Name: r.Source, ReadOnly: r.ReadOnly})
			if granted || !mountsHostVolume(snap, job.Namespace, r, g.MaxCount()) {
				continue
			}

			access := state.AccessWrite
			if r.ReadOnly {
				access = state.AccessRead
			}
			err := api.NewError(api.CodeForbidden, "you are authenticated as "+c.grant.name(),
				"permission denied: job %s mounts volume %q, which requires the rule host_volume %q { policy = %q }",
				job.ID, r.Source, r.Source, access)
			if r.Type == state.VolumeTypeCSI {
				err.Message += ", unless it is a registered CSI volume"
			}
			c.audit(c.r.URL.Path, err)
			return err
		}
	}
	return nil
}

// mountsHostVolume reports whether a request may get anything but a CSI volume or a Docker volume. Its type does not
// settle that, because any volume of the right name satisfies it, even one on a node that joins later.
func mountsHostVolume(snap *state.Snapshot, namespace string, r state.VolumeRequest, count int) bool {
	return slices.ContainsFunc(r.Names(count), func(name string) bool {
		if v := snap.Volume(snap.VolumeKey(namespace, name, r.Named())); v != nil {
			return v.CSI == nil
		}
		return !r.Named()
	})
}

package runtime

import (
	"fmt"
	"os"
	"slices"

	"github.com/moby/sys/mountinfo"

	"github.com/drover-io/drover/state"
)

// VolumeMount is a directory of the node that a task sees.
type VolumeMount struct {
	Name        string // of the volume, for messages
	Source      string // on the node
	Destination string // in the task; below its directory where it is not absolute
	ReadOnly    bool
	Propagation string // a state.Propagation constant
}

// FindVolumes tells the volumes of a configuration that are there from those that are not, and says which of them are
// on file systems that other nodes see as well. Those are not touched: their server may be silent.
func FindVolumes(asked map[string]state.HostVolume) (there map[string]state.HostVolume, missing []string) {
	for name, v := range asked {
		v.Shared = isShared(v.Path)
		if fi, err := stat(v); err != nil || !fi {
			missing = append(missing, fmt.Sprintf("%s at %s", name, v.Path))
			continue
		}
		if there == nil {
			there = map[string]state.HostVolume{}
		}
		there[name] = v
	}
	slices.Sort(missing)
	return there, missing
}

// stat reports whether a volume is a directory, as far as that is asked.
func stat(v state.HostVolume) (bool, error) {
	if v.Shared {
		return true, nil
	}
	fi, err := os.Stat(v.Path)
	return err == nil && fi.IsDir(), err
}

// isShared reports whether a path lies on a network file system.
func isShared(path string) bool {
	mounts, err := mountinfo.GetMounts(mountinfo.ParentsFilter(path))
	if err != nil {
		return false
	}
	var on *mountinfo.Info
	for _, m := range mounts { // the last one at a path covers those before
		if on == nil || len(m.Mountpoint) >= len(on.Mountpoint) {
			on = m
		}
	}
	return on != nil && slices.Contains(networkFileSystems(), on.FSType)
}

func networkFileSystems() []string {
	return []string{
		"nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs", "lustre", "beegfs", "gfs2", "ocfs2", "afs", "gpfs",
		"fuse.glusterfs", "fuse.ceph", "fuse.ceph-fuse", "fuse.sshfs", "fuse.juicefs", "fuse.mfs", "fuse.seaweedfs",
		"fuse.s3fs", "fuse.rclone",
	}
}

// volumes are what a task mounts of its node's volumes.
func (a *alloc) volumes(rec *record, t *state.Task) ([]VolumeMount, error) {
	var out []VolumeMount
	for _, m := range t.VolumeMounts {
		asked := rec.group().Volumes[m.Volume]
		name := asked.SourceOf(rec.Alloc.Index)
		key := rec.volumeKey(&asked)
		there, has := a.r.cfg.Node().HostVolumes[key]
		if a.r.cfg.Volume != nil {
			if path := a.r.cfg.Volume(key); path != "" {
				there, has = state.HostVolume{Path: path}, true
			}
		}
		if !has {
			return nil, fmt.Errorf("volume %q is not on this node any more: see `drover volume status %s`, or "+
				"host_volume in its agent's configuration", name, name)
		}
		out = append(out, VolumeMount{
			Name: name, Source: there.Path, Destination: m.Destination,
			ReadOnly: m.ReadOnly || asked.ReadOnly || there.ReadOnly, Propagation: m.PropagationMode,
		})
	}
	return out, nil
}

// VolumeNames maps the names of Docker volumes in a task's config to the keys that identify them on the node.
type VolumeNames struct {
	Scope *state.VolumeScope // nil means that every name is its own key
	// Claimed has the keys of the volumes that the servers know the allocation to use, and whether it may write.
	Claimed map[string]bool
}

// Unclaimed reports whether a mount would go unnoticed by the servers, which decide who may write to a created volume
// and when it may be moved or deleted.
func (v VolumeNames) Unclaimed(key string, writes bool) bool {
	mayWrite, claimed := v.Claimed[key]
	return v.Scope != nil && (!claimed || writes && !mayWrite)
}

// volumeKey is the key of the volume that the allocation mounts for a request.
func (r *record) volumeKey(v *state.VolumeRequest) string {
	return r.Volumes.Key(r.Alloc.Namespace, v.SourceOf(r.Alloc.Index), v.Named())
}

// volumeRequests are the allocation's volumes whose names its job determines.
func (r *record) volumeRequests() (known []state.VolumeRequest) {
	if r.Job == nil {
		return nil
	}
	for _, v := range r.Job.VolumeRequests(r.group()) {
		if !v.Dynamic() {
			known = append(known, v)
		}
	}
	return known
}

func (r *record) volumeNames() VolumeNames {
	names := VolumeNames{Scope: r.Volumes}
	for _, v := range r.volumeRequests() {
		if names.Claimed == nil {
			names.Claimed = map[string]bool{}
		}
		key := r.volumeKey(&v)
		names.Claimed[key] = names.Claimed[key] || !v.ReadOnly
	}
	return names
}

// writes lists the keys of the volumes that the allocation writes to, and whether it must be their only writer.
func (r *record) writes() map[string]bool {
	volumes := map[string]bool{}
	for _, v := range r.volumeRequests() {
		name := r.volumeKey(&v)
		if !v.ReadOnly {
			volumes[name] = volumes[name] || v.SingleWriter()
		}
	}
	return volumes
}

// everStarted reports whether a task of the allocation has been started.
func (r *record) everStarted() bool {
	for _, t := range r.Tasks {
		if t.Phase != phasePending || t.State.StartedAt != 0 {
			return true
		}
	}
	return false
}

// mayWaitForWriters reports whether the allocation is yet to start, and has data that another one may be writing.
func (r *record) mayWaitForWriters() bool {
	return !r.everStarted() && (r.group().KeepsData() || r.group().Alone())
}

// follows reports whether the allocation must not start before another one on the node has ended. The servers prevent
// two writers among the allocations that they know. They do not know a forgotten one: after a restore, or after its
// node was declared lost.
func (r *record) follows(other *record, forgotten bool) bool {
	job := func(a *state.Alloc) state.JobKey { return state.JobKey{Namespace: a.Namespace, ID: a.JobID} }
	if forgotten && job(r.Alloc) == job(other.Alloc) {
		return true
	}
	first := other.everStarted() || other.Alloc.CreateIndex < r.Alloc.CreateIndex
	theirs := other.writes()
	for name, exclusive := range r.writes() {
		if excludes, both := theirs[name]; both && (forgotten || first && (exclusive || excludes)) {
			return true
		}
	}
	return false
}

// earlierWriters lists the allocations that must end before one may start.
func (r *Runner) earlierWriters(rec *record) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, a := range r.allocs {
		other := a.record()
		if id != rec.Alloc.ID && other != nil && !other.Ended && rec.follows(other, a.want == wantGone) {
			ids = append(ids, id)
		}
	}
	return ids
}

// WrittenVolumes lists the keys of the volumes that allocations on this node may be writing to, also stopping ones.
func (r *Runner) WrittenVolumes() (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.allocs {
		if rec := a.record(); rec != nil && !rec.Ended {
			for name := range rec.writes() {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

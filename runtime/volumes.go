package runtime

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// VolumeMount is a directory of the node that is mounted in a task.
type VolumeMount struct {
	Name        string // the volume's name, for messages
	Source      string // path on the node
	Destination string // path in the task; a relative path is below the task's directory
	ReadOnly    bool
	Propagation string // a state.Propagation constant
	// SubPath is the path below Source to mount instead of it. Tasks can change it, so drivers must not follow links.
	SubPath string `json:",omitempty"`
	// ForImage is set if the cluster has added the mount for a VOLUME of the image.
	ForImage bool `json:",omitempty"`
}

// FindVolumes splits the configured volumes into existing and missing ones, and marks those on network file systems as
// shared. It does not access shared volumes, because their server may be unreachable.
func FindVolumes(configured map[string]state.HostVolume) (found map[string]state.HostVolume, missing []string) {
	for name, v := range configured {
		v.Shared = isShared(v.Path)
		if exists, err := volumeExists(v); err != nil || !exists {
			missing = append(missing, fmt.Sprintf("%s at %s", name, v.Path))
			continue
		}
		if found == nil {
			found = map[string]state.HostVolume{}
		}
		found[name] = v
	}
	slices.Sort(missing)
	return found, missing
}

// volumeExists reports whether a volume's path is a directory. Shared volumes are assumed to exist.
func volumeExists(v state.HostVolume) (bool, error) {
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
	for _, m := range mounts { // a later mount at the same path hides earlier ones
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

// volumes returns the volume mounts of a task.
func (a *alloc) volumes(rec *record, t *state.Task) ([]VolumeMount, error) {
	var out []VolumeMount
	for _, m := range t.VolumeMounts {
		requested := rec.group().Volumes[m.Volume]
		name := requested.SourceOf(rec.Alloc.Index)
		key := rec.volumeKey(&requested)
		volume, exists := a.r.cfg.Node().HostVolumes[key]
		if a.r.cfg.Volume != nil {
			if path := a.r.cfg.Volume(key); path != "" {
				volume, exists = state.HostVolume{Path: path}, true
			}
		}
		if rec.Volumes.Type(key) != "" { // the path is known whenever the task is about to start
			volume, exists = state.HostVolume{Path: a.mountedVolumes()[key]}, true
		}
		if !exists && a.preparation == nil {
			return nil, fmt.Errorf("volume %q is no longer on this node: see %s, or host_volume in the agent's "+
				"configuration", name, wording.InlineCommand("volume status", rec.Job.Namespace, name))
		}
		out = append(out, VolumeMount{
			Name: name, Source: volume.Path, Destination: m.Destination, SubPath: m.SubPath, ForImage: m.ForImage(),
			ReadOnly: m.ReadOnly || requested.ReadOnly || volume.ReadOnly, Propagation: m.PropagationMode,
		})
	}
	return out, nil
}

// writablePoolVolumes returns the mount points of the pool volumes that a task may write to.
func (a *alloc) writablePoolVolumes(rec *record, t *state.Task) (paths []string) {
	uses, mounted := rec.volumeUses(), a.mountedVolumes()
	if len(uses) == 0 {
		return nil
	}
	writer := *t
	writer.VolumeMounts = slices.DeleteFunc(slices.Clone(t.VolumeMounts), func(m state.VolumeMount) bool {
		return m.ReadOnly
	})
	for _, key := range rec.taskVolumeKeys(&writer) {
		use := uses[key]
		if use.Type == state.VolumeTypePool && !use.Request.ReadOnly && use.Request.At == "" && mounted[key] != "" {
			paths = append(paths, mounted[key])
		}
	}
	return paths
}

// giveNewVolume changes the owner of a new volume's root directory.
func giveNewVolume(root string, uid, gid int) error {
	return changeNewVolume(root, func(dir *os.File) error { return dir.Chown(uid, gid) })
}

// changeNewVolume calls change with a volume's root directory, if it is empty and has the default owner and mode.
func changeNewVolume(root string, change func(*os.File) error) error {
	dir, err := os.Open(root)
	if err != nil {
		return err
	}
	defer dir.Close() // read-only
	var st unix.Stat_t
	if err := unix.Fstat(int(dir.Fd()), &st); err != nil || st.Uid != 0 || st.Gid != 0 || st.Mode&0o7777 != 0o755 {
		return err
	}
	if _, err := dir.Readdirnames(1); !errors.Is(err, io.EOF) {
		return err
	}
	return change(dir)
}

// VolumeNames maps the names of Docker volumes in a task's config to the keys that identify them on the node.
type VolumeNames struct {
	Scope *state.VolumeScope // nil means that every name is its own key
	// Claimed has the keys of the volumes that the servers know the allocation uses. The value is true if it may write.
	Claimed map[string]bool
	// Mounted has the mount points of the volumes that a VolumeBackend has mounted for the allocation, by key.
	Mounted map[string]string
}

// Unclaimed reports whether a mount would go unnoticed by the servers, which decide who may write to a created volume
// and when it may be moved or deleted.
func (v VolumeNames) Unclaimed(key string, writes bool) bool {
	mayWrite, claimed := v.Claimed[key]
	return v.Scope != nil && (!claimed || writes && !mayWrite)
}

// volumeKey returns the key of the volume that the allocation mounts for a request.
func (r *record) volumeKey(v *state.VolumeRequest) string {
	return r.Volumes.Key(r.Alloc.Namespace, v.SourceOf(r.Alloc.Index), v.Named())
}

// volumeRequests returns the allocation's volume requests whose names are fixed by the job.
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

func (a *alloc) volumeNames(r *record) VolumeNames {
	names := VolumeNames{Scope: r.Volumes, Mounted: a.mountedVolumes()}
	for _, v := range r.volumeRequests() {
		if names.Claimed == nil {
			names.Claimed = map[string]bool{}
		}
		key := r.volumeKey(&v)
		names.Claimed[key] = names.Claimed[key] || !v.ReadOnly
	}
	return names
}

// writtenVolumes returns the keys of the volumes that the allocation writes to. The value is true if it must be the
// only writer.
func (r *record) writtenVolumes() map[string]bool {
	volumes := map[string]bool{}
	for _, v := range r.volumeRequests() {
		name := r.volumeKey(&v)
		if !v.ReadOnly {
			volumes[name] = volumes[name] || v.SingleWriter()
		}
	}
	return volumes
}

// startAttempted reports whether any task of the allocation has left the pending phase.
func (r *record) startAttempted() bool {
	for _, t := range r.Tasks {
		if t.Phase != phasePending || t.State.StartedAt != 0 {
			return true
		}
	}
	return false
}

// mayWaitForWriters reports whether the allocation has not started yet and has data that another one may be writing.
func (r *record) mayWaitForWriters() bool {
	return !r.startAttempted() && (r.group().KeepsData() || r.group().Alone() || r.inheritsImageVolumes())
}

// mustWaitFor reports whether the allocation must not start before another one on the node has stopped. The servers
// prevent two writers among the allocations that they know. They do not know a forgotten one: after a restore, or after
// its node was declared lost.
func (r *record) mustWaitFor(other *record, forgotten bool) bool {
	job := func(a *state.Alloc) state.JobKey { return state.JobKey{Namespace: a.Namespace, ID: a.JobID} }
	if (forgotten && job(r.Alloc) == job(other.Alloc)) || r.awaitsImageVolumes(other) {
		return true
	}
	first := other.startAttempted() || other.Alloc.CreateIndex < r.Alloc.CreateIndex
	theirs := other.writtenVolumes()
	for name, exclusive := range r.writtenVolumes() {
		if excludes, both := theirs[name]; both && (forgotten || first && (exclusive || excludes)) {
			return true
		}
	}
	return false
}

// earlierWriters returns the allocations that must stop before rec's allocation may start.
func (r *Runner) earlierWriters(rec *record) (ids []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, a := range r.allocs {
		other := a.record()
		if id != rec.Alloc.ID && other != nil && !other.Ended && rec.mustWaitFor(other, a.desired == desiredRemove) {
			ids = append(ids, id)
		}
	}
	return ids
}

// WrittenVolumes returns the keys of the volumes that allocations on this node, including stopping ones, may be writing
// to.
func (r *Runner) WrittenVolumes() (names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.allocs {
		if rec := a.record(); rec != nil && !rec.Ended {
			for name := range rec.writtenVolumes() {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

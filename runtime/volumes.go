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

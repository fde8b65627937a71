package containerd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/netshare"
)

// scopedVolumes is the subdirectory for volumes whose key has a namespace. No volume name begins with a dot.
const scopedVolumes = ".namespaces"

func (d *Driver) volumesDir() string { return filepath.Join(d.cfg.dir(), "volumes") }

// volumeDir returns the directory of the named volume with the given key.
func (d *Driver) volumeDir(key string) string {
	if path := d.createdVolume(key); path != "" {
		return path
	}
	return d.OwnVolume(key)
}

func (d *Driver) createdVolume(key string) string {
	if d.cfg.Volume == nil {
		return ""
	}
	return d.cfg.Volume(key)
}

// OwnVolume returns the directory in which containers create the volume with the given key; see state.VolumeOwner. It
// returns "" if no container can name that volume.
func (d *Driver) OwnVolume(key string) string {
	switch namespace, name := state.SplitVolumeKey(key); {
	case !taskconfig.VolumeName().MatchString(name):
		return ""
	case name == key:
		return filepath.Join(d.volumesDir(), name)
	case filepath.IsLocal(namespace) && namespace != ".":
		return filepath.Join(d.volumesDir(), scopedVolumes, namespace, name)
	}
	return ""
}

// NamedVolumes lists the keys of the volumes that containers have created on this node.
func (d *Driver) NamedVolumes() ([]string, error) {
	keys, err := subdirectories(d.volumesDir())
	if err != nil {
		return nil, err
	}
	namespaces, err := subdirectories(filepath.Join(d.volumesDir(), scopedVolumes))
	if err != nil {
		return nil, err
	}
	for _, namespace := range namespaces {
		names, err := subdirectories(filepath.Join(d.volumesDir(), scopedVolumes, namespace))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			keys = append(keys, namespace+"/"+name)
		}
	}
	return slices.DeleteFunc(keys, func(key string) bool { return d.OwnVolume(key) == "" }), nil
}

func subdirectories(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if e.IsDir() || e.Type() == fs.ModeSymlink { // an operator may have moved a volume to another disk
			names = append(names, e.Name())
		}
	}
	return names, err
}

// resolveVolumeKeys replaces the names of the task's volumes with their keys.
func (d *Driver) resolveVolumeKeys(o taskconfig.Options, spec runtime.TaskSpec) (taskconfig.Options, error) {
	o.Volumes = slices.Clone(o.Volumes)
	o.Mounts = slices.Clone(o.Mounts)
	for _, list := range [][]taskconfig.MountOption{o.Volumes, o.Mounts} {
		for i, m := range list {
			if m.Type != taskconfig.MountVolume {
				continue
			}
			if m.Share != nil {
				list[i].Mounted = spec.VolumeNames.Mounted[runtime.ShareKey(spec.ID.Task, m.Target)]
				if list[i].Mounted == "" {
					return o, fmt.Errorf("config.%s: the share %s is not mounted: %w", m.Key, m.Share,
						runtime.ErrNotRetryable)
				}
				continue
			}
			key := spec.VolumeNames.Scope.Key(spec.Namespace, m.Source, true)
			mounted, needsMount := spec.VolumeNames.Mounted[key], spec.VolumeNames.Scope.Type(key) != ""
			created := needsMount || d.createdVolume(key) != ""
			if created && spec.VolumeNames.Unclaimed(key, !m.ReadOnly) || needsMount && mounted == "" {
				return o, fmt.Errorf("config.%s: %q is a created volume, so the servers must know that the task "+
					"mounts it; specify its name without node or template variables: %w", m.Key, m.Source,
					runtime.ErrNotRetryable)
			}
			list[i].Source, list[i].Mounted = key, mounted
		}
	}
	return o, nil
}

// Shares implements runtime.ShareFinder.
func (d *Driver) Shares(spec runtime.TaskSpec) (map[string]netshare.Share, error) {
	o, err := d.options(spec)
	if err != nil {
		return nil, err
	}
	shares := map[string]netshare.Share{}
	for _, m := range o.Mounts {
		if m.ShareError != nil {
			return nil, fmt.Errorf("config.%s: %w: %w", m.Key, m.ShareError, runtime.ErrNotRetryable)
		}
		if m.Share != nil {
			shares[m.Target] = *m.Share
		}
	}
	return shares, nil
}

package pod

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// find returns the volume that contains a path of the allocation's directory, or nil. It also returns where the volume
// really is, and the rest of the path.
func (p Pod) find(rel string) (v *state.PodVolume, dir, subPath string) {
	parts := strings.Split(rel, "/")
	if p.Pod == nil || len(parts) < 3 {
		return nil, "", ""
	}

	isShared := parts[0] == "alloc" && parts[1] == "data"
	isPrivate := parts[0] != "alloc" && (parts[1] == "local" || parts[1] == "secrets")
	i := slices.IndexFunc(p.Volumes, func(v state.PodVolume) bool {
		return v.Name == parts[2] && v.IsEmptyDir() == isShared
	})
	if i < 0 || !isShared && !isPrivate {
		return nil, "", ""
	}

	v, dir = &p.Volumes[i], path.Join(parts[:3]...)
	if v.Type == state.PodVolumeMemory {
		dir = path.Join(Dir, "volume-"+v.Name)
	}
	return v, dir, path.Join(parts[3:]...)
}

// Locate returns where a path of the allocation's directory really is. It also works without a pod block.
func (p Pod) Locate(rel string) string {
	if v, dir, subPath := p.find(rel); v != nil {
		return path.Join(dir, subPath)
	}
	return rel
}

// rootMode returns the mode of a volume's root. The volumes that the kubelet keeps in a tmpfs have the sticky bit.
func (p Pod) rootMode(v *state.PodVolume) uint32 {
	_, mode := p.Group()
	if v.Type == state.PodVolumeMemory || v.Type == state.PodVolumeProjected {
		mode |= unix.S_ISVTX
	}
	return mode | 0o777
}

// CreateEmptyDir creates the emptyDir that contains a path of the allocation's directory, if any, and then that path.
// It changes nothing that exists, because containers may have set their own owners and modes.
func (p Pod) CreateEmptyDir(rel string) (err error) {
	v, dir, subPath := p.find(rel)
	if v == nil || !v.IsEmptyDir() {
		return nil
	}

	gid, _ := p.Group()
	if v.Type == state.PodVolumeMemory {
		_, err = p.Mount(Tmpfs{Name: path.Base(dir), Size: int64(v.SizeMB) << 20, Mode: p.rootMode(v), GID: gid})
	} else {
		err = safefs.MkdirWithGroup(p.Root, dir, gid, p.rootMode(v))
	}
	if err != nil {
		return err
	}

	root, err := safefs.Open(p.Root, dir, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer root.Close()
	return safefs.MkdirWithRootMode(fmt.Sprintf("/proc/self/fd/%d", root.Fd()), subPath)
}

// Hide keeps the node's users out of a container's directory, which the container itself does not mount. They may have
// the IDs that own its secrets.
func (p Pod) Hide(task string) error { return os.Chmod(filepath.Join(p.Root, task), 0o700) }

// OwnFiles gives a task's copies of the read-only volumes to root and the pod's group.
func (p Pod) OwnFiles(task string) error {
	gid, _ := p.Group()
	for _, v := range p.Volumes {
		if v.IsEmptyDir() {
			continue
		}

		for _, parent := range []string{"local", "secrets"} {
			err := safefs.SetOwnerAndMode(p.Root, path.Join(task, parent, v.Name), 0, gid,
				func(mode uint32, isRoot bool) uint32 { return p.fileMode(&v, mode, isRoot) })
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("set the owner of volume %q: %w", v.Name, err)
			}
		}
	}
	return nil
}

// fileMode returns the permissions for an entry of a read-only volume that has the given type and mode.
func (p Pod) fileMode(v *state.PodVolume, mode uint32, isRoot bool) uint32 {
	isDir, perm := mode&unix.S_IFMT == unix.S_IFDIR, mode&0o777
	isMissingSubPath := perm == 0o777

	switch {
	case isDir && (isRoot || isMissingSubPath):
		return p.rootMode(v)
	case p.FSGroup == nil:
		return perm
	case isDir:
		return perm | 0o550 | unix.S_ISGID
	}
	return perm | 0o440
}

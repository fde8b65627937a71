package pod

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/proc"
	"github.com/drover-io/drover/state"
)

const (
	// Dir is the entry of the allocation's directory that holds the mounts. No task can reach it.
	Dir = ".pod"
	// ShmMB is the size of /dev/shm in MiB.
	ShmMB = 64
)

// Pod is an allocation with a pod block.
type Pod struct {
	*state.Pod
	Root string // the allocation's directory
}

// Group returns the ID of the group that owns the pod's volumes, and the mode bits that pass it on to new files.
func (p Pod) Group() (gid int, dirMode uint32) {
	if p.FSGroup == nil {
		return 0, 0
	}
	return *p.FSGroup, unix.S_ISGID
}

// IPCNamespace returns the path of the pod's IPC namespace.
func (p Pod) IPCNamespace() (string, error) {
	path := filepath.Join(p.Root, Dir, "ipc")
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", err
	}
	if err := unix.Mknod(path, unix.S_IFREG|0o600, 0); err != nil && !errors.Is(err, unix.EEXIST) {
		return "", err
	}
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err != nil || st.Type == unix.NSFS_MAGIC {
		return path, err
	}

	ns, err := newIPCNamespace()
	if err != nil {
		return "", err
	}
	defer ns.Close()
	return path, unix.Mount(fmt.Sprintf("/proc/self/fd/%d", ns.Fd()), path, "", unix.MS_BIND, "")
}

func newIPCNamespace() (ns *os.File, err error) {
	proc.RunLocked(func() {
		if err = unix.Unshare(unix.CLONE_NEWIPC); err == nil {
			ns, err = os.Open("/proc/thread-self/ns/ipc")
		}
	})
	return ns, err
}

// Tmpfs describes a file system in memory.
type Tmpfs struct {
	Name     string // unique in the pod
	Size     int64  // bytes; 0 means half of the node's memory
	Mode     uint32
	UID, GID int
}

// Mount returns the path of a file system in memory.
func (p Pod) Mount(t Tmpfs) (string, error) {
	path := filepath.Join(p.Root, Dir, t.Name)
	var own, parent unix.Stat_t
	err := errors.Join(os.MkdirAll(path, 0o700), unix.Stat(path, &own), unix.Stat(filepath.Dir(path), &parent))
	if err != nil || own.Dev != parent.Dev {
		return path, err
	}

	options := fmt.Sprintf("mode=%o,uid=%d,gid=%d", t.Mode, t.UID, t.GID)
	if t.Size > 0 {
		options += fmt.Sprintf(",size=%d", t.Size)
	}
	return path, unix.Mount("tmpfs", path, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, options)
}

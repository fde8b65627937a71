package containerd

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/internal/pod"
	"github.com/drover-io/drover/state"
)

const maxTerminationLogBytes = 1 << 20

func podOf(spec runtime.TaskSpec) pod.Pod {
	return pod.Pod{Pod: spec.Pod, Root: filepath.Dir(filepath.Dir(spec.Dirs.Local))}
}

// inPod runs fn in the daemon's mount namespace, while no other container of the pod does.
func (d *Driver) inPod(s *session, spec runtime.TaskSpec, fn func(pod.Pod) error) error {
	pid, err := peerPID(s.address)
	if err != nil {
		return err
	}

	p := podOf(spec)
	defer d.volumes.Lock(p.Root)() // no key of a volume starts with a slash
	return inMountNS(pid, func() error { return fn(p) })
}

// joinPod creates what a container of a pod needs, and returns the options that give it to the container.
func (d *Driver) joinPod(s *session, id string, spec runtime.TaskSpec,
	o taskconfig.Options) (opts []oci.SpecOpts, err error) {
	if spec.Pod == nil {
		return nil, nil
	}

	err = d.inPod(s, spec, func(p pod.Pod) error {
		if err := errs.First(p.Hide(spec.ID.Task), createEmptyDirs(p, spec.ID.Task, o)); err != nil {
			return err
		}
		if spec.Config["ipc_mode"] == nil && o.ShmSize == 0 {
			if opts, err = sharedIPC(p); err != nil {
				return fmt.Errorf("create the IPC namespace of the pod: %w", err)
			}
		}

		source, err := stageTerminationLog(filepath.Join(d.filesDir(id), "m-termination"))
		if err != nil {
			return fmt.Errorf("create the termination log: %w", err)
		}
		target := cmp.Or(p.TerminationLogs[spec.ID.Task], state.DefaultTerminationLog)
		opts = append(opts, withPodMount(source, target))
		return nil
	})
	return opts, err
}

func withPodMount(source, target string) oci.SpecOpts {
	return oci.WithMounts([]specs.Mount{bind(source, target, "rw", "nosuid", "nodev", "noexec", "rprivate")})
}

func createEmptyDirs(p pod.Pod, task string, o taskconfig.Options) error {
	for _, m := range o.AllMounts() {
		if m.Type != taskconfig.MountBind || m.IsHostPath() {
			continue
		}
		rel, err := taskconfig.AllocPath(task, m.Source)
		if err != nil {
			continue // stage reports it
		}

		if err := p.CreateEmptyDir(rel); err != nil {
			return fmt.Errorf("config.%s: create source %s: %w", m.Key, m.Source, err)
		}
	}
	return nil
}

// sharedIPC returns the options for the pod's IPC namespace and /dev/shm. /dev/mqueue follows the namespace.
func sharedIPC(p pod.Pod) ([]oci.SpecOpts, error) {
	ns, err := p.IPCNamespace()
	if err != nil {
		return nil, err
	}
	shm, err := p.Mount(pod.Tmpfs{Name: "shm", Size: pod.ShmMB << 20, Mode: 0o1777})

	return []oci.SpecOpts{
		oci.WithLinuxNamespace(specs.LinuxNamespace{Type: specs.IPCNamespace, Path: ns}),
		oci.WithoutMounts("/dev/shm"), withPodMount(shm, "/dev/shm"),
	}, err
}

// stageTerminationLog returns an empty file that every user can write. Its own tmpfs at dir limits its size.
func stageTerminationLog(dir string) (string, error) {
	if err := createMountPoint(dir, true); err != nil {
		return "", err
	}
	err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("mode=700,size=%d", maxTerminationLogBytes))
	if err != nil {
		return "", err
	}

	file := filepath.Join(dir, "log")
	return file, errs.First(os.WriteFile(file, nil, 0o600), os.Chmod(file, 0o666))
}

// podTmpfs returns the mount of a tmpfs that outlives the container, like an emptyDir in memory.
func (d *Driver) podTmpfs(s *session, spec runtime.TaskSpec, m taskconfig.MountOption,
	access string) (specs.Mount, error) {
	var source string
	err := d.inPod(s, spec, func(p pod.Pod) (err error) {
		gid, inherit := p.Group()
		source, err = p.Mount(pod.Tmpfs{
			Name: fmt.Sprintf("tmpfs-%.16x", sha256.Sum256([]byte(spec.ID.Task+m.Target))),
			Size: m.Size, Mode: cmp.Or(m.Mode, 0o1777|inherit), UID: int(m.UID), GID: cmp.Or(int(m.GID), gid),
		})
		return err
	})
	return bind(source, m.Target, access, "nosuid", "nodev", execOption(m), "rprivate"), err
}

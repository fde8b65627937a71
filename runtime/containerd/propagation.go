package containerd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/moby/sys/mountinfo"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime"
)

func isSharedBind(m specs.Mount) bool {
	return slices.Contains(m.Options, "rshared") || slices.Contains(m.Options, "shared")
}

// defaultPropagation returns the propagation mode of a host path for which the job sets none. As in Docker, a path that
// contains the data directory follows the node. A private copy would keep the volumes that are mounted there busy after
// the node has unmounted them, and a CSI plugin that has such a copy could never remove its target directories.
func defaultPropagation(source, dataDir string) string {
	resolve := func(path string) string {
		if resolved, err := filepath.EvalSymlinks(path); err == nil {
			return resolved
		}
		return path
	}
	if rel, err := filepath.Rel(resolve(source), resolve(dataDir)); err == nil && filepath.IsLocal(rel) {
		return "rslave"
	}
	return "rprivate"
}

// withPropagation lets the mounts that a container makes below its shared bind mounts reach the node. It must come
// after all options that add mounts or capabilities.
//
// A container that cannot mount keeps runc's default, which lets nothing reach the node. Otherwise its job could cover
// a directory of the node by nesting one of its mounts in a shared one.
func (d *Driver) withPropagation(s *session) oci.SpecOpts {
	return func(_ context.Context, _ oci.Client, _ *containers.Container, spec *oci.Spec) error {
		caps := spec.Process.Capabilities
		if caps == nil || !slices.Contains(caps.Bounding, "CAP_SYS_ADMIN") ||
			!slices.ContainsFunc(spec.Mounts, isSharedBind) {
			return nil
		}
		pid, err := peerPID(s.address)
		if err != nil {
			return err
		}
		spec.Linux.RootfsPropagation = "rshared"
		for i, m := range spec.Mounts {
			switch {
			case isSharedBind(m):
				if err := d.makeShared(pid, m.Source); err != nil {
					return fmt.Errorf("enable mount propagation for %s: %w", m.Source, err)
				}
			case slices.Contains(m.Options, "rbind") || slices.Contains(m.Options, "bind"):
				// Like all bind mounts of other containers. A propagation mode of the mount itself comes later and
				// wins.
				spec.Mounts[i].Options = append([]string{"rslave"}, m.Options...)
			}
		}
		return nil
	}
}

// makeShared puts a directory on a shared mount in the daemon's mount namespace, as systemd does for all of them. If
// necessary, it binds the directory onto itself.
func (d *Driver) makeShared(pid int, source string) error {
	dir, err := filepath.EvalSymlinks(source)
	if err != nil {
		return err
	}
	defer d.volumes.Lock(dir)() // no key of a volume starts with a slash
	on, err := mountOf(pid, dir)
	if err != nil || strings.Contains(on.Optional, "shared:") {
		return err
	}
	return inMountNS(pid, func() error {
		if on.Mountpoint != dir {
			if err := unix.Mount(dir, dir, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
				return err
			}
		}
		return unix.Mount("", dir, "", unix.MS_SHARED|unix.MS_REC, "")
	})
}

// mountOf returns the mount that contains a path, which has no symbolic links, in the mount namespace of a process.
func mountOf(pid int, path string) (*mountinfo.Info, error) {
	f, err := os.Open(fmt.Sprintf("/proc/%d/mountinfo", pid))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	mounts, err := mountinfo.GetMountsFromReader(f, nil)
	if err != nil {
		return nil, err
	}
	on := &mountinfo.Info{} // the root of a chroot is not listed
	for _, m := range mounts {
		contains := strings.HasPrefix(path+"/", strings.TrimSuffix(m.Mountpoint, "/")+"/")
		if contains && len(m.Mountpoint) >= len(on.Mountpoint) {
			on = m
		}
	}
	return on, nil
}

// checkMountedVolumes verifies that the daemon sees the volumes that the agent has mounted, because a container would
// otherwise write to the node's disk. It adds their restrictions to the bind mounts, from which runc would clear them.
func checkMountedVolumes(pid int, mounts []specs.Mount, mounted []string) error {
	for i, m := range mounts {
		if !slices.Contains(mounted, m.Source) {
			continue
		}
		parent, err := filepath.EvalSymlinks(filepath.Dir(m.Source))
		if err != nil {
			return err
		}
		path := filepath.Join(parent, filepath.Base(m.Source))
		on, err := mountOf(pid, path)
		if err != nil {
			return err
		}
		if on.Mountpoint != path {
			return fmt.Errorf("containerd does not see the volume that is mounted at %s; run it and the agent in the "+
				"same mount namespace: %w", path, runtime.ErrNotRetryable)
		}
		for option := range strings.SplitSeq(on.Options, ",") {
			if slices.Contains([]string{"ro", "nosuid", "nodev", "noexec"}, option) {
				mounts[i].Options = append(mounts[i].Options, option)
			}
		}
	}
	return nil
}

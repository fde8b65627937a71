package containerd

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
)

// dockerEnv returns the variables that docker_defaults sets, unless the image or the task does.
func dockerEnv(o taskconfig.Options) []string {
	if !o.DockerDefaults {
		return nil
	}
	return []string{"HOSTNAME=" + hostname(o)}
}

// sysctls returns the kernel parameters of a container. It adds none for a namespace of the node.
func sysctls(spec runtime.TaskSpec, o taskconfig.Options) map[string]string {
	all := map[string]string{}

	inAllocNetwork := spec.NetNS != "" && o.NetworkMode != "host"
	ownNetwork := inAllocNetwork || o.NetworkMode == "none"
	if o.DockerDefaults && ownNetwork {
		all["net.ipv4.ping_group_range"] = "0 2147483647" // echo requests need no raw socket
	}
	if o.Domainname != "" && o.UTSMode != "host" {
		all["kernel.domainname"] = o.Domainname
	}

	maps.Copy(all, o.Sysctl)
	return all
}

// tmpfsWithImageMode returns a writable tmpfs to which runc gives the mode of the directory that it covers, or 1777 if
// the image has none.
func tmpfsWithImageMode(m taskconfig.MountOption) specs.Mount {
	mount := tmpfs(m, "rw")
	mount.Options = slices.DeleteFunc(mount.Options, func(o string) bool { return strings.HasPrefix(o, "mode=") })
	return mount
}

// stageWritableEtc replaces the mounts of etcFiles with writable copies. The copies are in a small tmpfs, because no
// limit would count what a task wrote to the driver's directory.
func (d *Driver) stageWritableEtc(pid int, id string, etc []specs.Mount) error {
	dir := filepath.Join(d.filesDir(id), "m-etc")
	texts, size := map[string]string{}, 1<<20
	for i, m := range etc {
		source := filepath.Join(dir, filepath.Base(m.Destination))
		texts[source] = readText(m.Source)
		size += len(texts[source])
		etc[i] = bind(source, m.Destination, "rw", "nosuid", "nodev", "noexec")
	}

	return inMountNS(pid, func() error {
		if err := createMountPoint(dir, true); err != nil {
			return err
		}
		if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("mode=700,size=%d", size)); err != nil {
			return fmt.Errorf("mount a tmpfs for /etc/hosts: %w", err)
		}

		for source, text := range texts {
			if err := writeTaskFile(source, text); err != nil {
				return err
			}
		}
		return nil
	})
}

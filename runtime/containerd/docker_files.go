package containerd

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	continuity "github.com/containerd/continuity/fs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
)

const capabilityAttr = "security.capability"

// adaptRootFS gives a new container the files that programs expect under Docker. bounding is its capability bounding
// set. Paths at which the image has something unexpected are left alone.
func adaptRootFS(root string, bounding []string, mounts []specs.Mount) error {
	errs := []error{createDockerEnv(root)}
	if !slices.ContainsFunc(mounts, func(m specs.Mount) bool { return m.Destination == "/etc/mtab" }) {
		errs = append(errs, linkMtab(root))
	}

	// The kernel refuses to run a file that has a capability outside the bounding set. Without NET_RAW, ping uses an
	// unprivileged ICMP socket.
	if !slices.Contains(bounding, "CAP_NET_RAW") {
		errs = append(errs, dropFileCapabilities(root, "/bin/ping"), dropFileCapabilities(root, "/usr/bin/ping"))
	}

	harmless := []error{fs.ErrExist, fs.ErrNotExist, unix.ENOTDIR, unix.ELOOP, unix.ENODATA, unix.ENOTSUP,
		safefs.ErrSpecialFile}
	for _, err := range errs {
		if err != nil && !slices.ContainsFunc(harmless, func(e error) bool { return errors.Is(err, e) }) {
			return fmt.Errorf("prepare the container's files: %w", err)
		}
	}
	return nil
}

// createDockerEnv creates the file by which programs detect that they run in a container.
func createDockerEnv(root string) error {
	f, err := safefs.Open(root, ".dockerenv", unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	return errors.Join(f.Chmod(0o755), f.Close())
}

func linkMtab(root string) error {
	parent, name, err := safefs.OpenParent(root, "etc/mtab")
	if err != nil {
		return err
	}
	defer unix.Close(parent)
	return unix.Symlinkat("/proc/mounts", parent, name)
}

func dropFileCapabilities(root, name string) error {
	resolved, err := continuity.RootPath(root, name) // resolves the image's symlinks within root
	rel, below := strings.CutPrefix(resolved, root+"/")
	if err != nil || !below {
		return fs.ErrNotExist
	}

	f, err := safefs.Open(root, rel, unix.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	if _, err := unix.Fgetxattr(int(f.Fd()), capabilityAttr, nil); err != nil {
		return err
	}
	return unix.Fremovexattr(int(f.Fd()), capabilityAttr)
}

package containerd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	goruntime "runtime"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/client"
	c8dimages "github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/platforms"
	"github.com/opencontainers/image-spec/identity"

	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/containerd/internal/images"
	"github.com/drover-io/drover/state"
)

const binfmtDir = "/proc/sys/fs/binfmt_misc"

// checkPlatform rejects an image whose config names a platform that this node cannot run. containerd checks only the
// entries of an index.
func (d *Driver) checkPlatform(ctx context.Context, s *session, img client.Image, name string) error {
	config, err := img.Spec(ctx)
	if err != nil {
		return images.WrapDaemonError(err, "read the config of image %s", name)
	}
	built := platforms.Format(platforms.Normalize(config.Platform))
	unknown := config.Architecture == "" || config.Architecture == "unknown"
	if unknown || taskconfig.RunsPlatform([]string{built}, goruntime.GOARCH, emulatedArchitectures(binfmtDir)) {
		return nil
	}

	// The config of a cross-compiled program can be wrong.
	if runs, err := d.hasContainer(ctx, s, img); runs || err != nil {
		return err
	}
	return fmt.Errorf("wrong architecture: image %s is built for %s, but this node is linux/%s; build it with "+
		"--platform linux/%[3]s: %w", name, built, goruntime.GOARCH, runtime.ErrNotRetryable)
}

// hasContainer reports whether a container on this node has an image. The name is not enough, because a tag can move.
func (d *Driver) hasContainer(ctx context.Context, s *session, img client.Image) (bool, error) {
	layers, err := img.RootFS(ctx)
	if err != nil {
		return false, images.WrapDaemonError(err, "read the layers of image %s", img.Name())
	}

	users, err := d.ownContainers(ctx, s, "image=="+quote(img.Name()))
	for _, c := range users {
		info, err := s.SnapshotService(c.Snapshotter).Stat(ctx, c.SnapshotKey)
		if err == nil && info.Parent == identity.ChainID(layers).String() {
			return true, nil
		}
	}
	return false, err
}

// runsImport reports whether this node can run an imported image.
func runsImport(img state.Image) bool {
	return supportsHostPlatform(img.Platforms) || (!c8dimages.IsIndexType(img.MediaType) &&
		taskconfig.RunsPlatform(img.Platforms, goruntime.GOARCH, emulatedArchitectures(binfmtDir)))
}

// partialImportError means that an import lacks this node's part of an index, which the image's registry may have.
type partialImportError struct {
	pinned string // the image's name, with the digest of the index
	error
}

// checkPartialImport returns a partialImportError if a task must get an imported image from its registry.
func checkPartialImport(img *runtime.ClusterImage, ref state.ImageRef) error {
	if ref.Name == "" || len(img.Missing) == 0 || supportsHostPlatform(img.Platforms) {
		return nil
	}
	return &partialImportError{ref.Name + "@" + img.Digest, fmt.Errorf("wrong architecture: image %s was imported "+
		"only for %s, but this node is %s", displayName(img), strings.Join(img.Platforms, ", "),
		platforms.DefaultString())}
}

// emulatedArchitectures returns the sorted architectures whose programs the kernel passes to an emulator, such as QEMU.
// dir is the mount point of binfmt_misc.
func emulatedArchitectures(dir string) (arches []string) {
	// By the field e_machine of an ELF header, as its two bytes appear in a file.
	machines := map[string]string{
		"0300": "386", "3e00": "amd64", "2800": "arm", "b700": "arm64", "1500": "ppc64le", "0016": "s390x",
		"f300": "riscv64", "0201": "loong64", "0800": "mips64le",
	}
	const elfMagic, machineAt = "7f454c46", 2 * 18

	entries, _ := os.ReadDir(dir) // without it, there are no emulators
	for _, e := range entries {
		text, _ := os.ReadFile(filepath.Join(dir, e.Name())) // the file register cannot be read
		_, magic, _ := strings.Cut(string(text), "\nmagic ")
		if !strings.HasPrefix(string(text), "enabled") || !strings.HasPrefix(magic, elfMagic) {
			continue
		}
		if len(magic) >= machineAt+4 && machines[magic[machineAt:machineAt+4]] != "" {
			arches = append(arches, machines[magic[machineAt:machineAt+4]])
		}
	}
	slices.Sort(arches)
	return slices.Compact(arches)
}

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/e2e/postgres"
	"github.com/drover-io/drover/e2e/testbed"
)

// diskScript mounts a new disk at $1, which the remaining arguments format. The image is written in advance, so that
// the host allocates nothing during a measurement. It has no name, and disappears with the machine's mounts.
const diskScript = `dir=$1; shift
mkdir -p "$dir"
trap 'rm -f "$dir.img"' EXIT
dd if=/dev/zero of="$dir.img" bs=4M count=512 oflag=direct status=none
"$@" "$dir.img"
mount -o loop "$dir.img" "$dir"
losetup --direct-io=on "$(findmnt --noheadings --output SOURCE "$dir")"`

// measureOwnDisk compares a pool on an XFS disk with a directory and a pool image on an identical ext4 disk.
func (s *storageBench) measureOwnDisk(ctx context.Context) error {
	o := testbed.Options{Dir: filepath.Join(s.dir, "disk"), Drover: s.drover, Servers: 1, Clients: 1,
		Driver: testbed.DriverExec, Config: postgres.AgentConfig(1024)}
	o.Prepare = func(n *testbed.Node) error {
		format := []string{"mkfs.xfs", "-q", "-K", "-m", "reflink=1", "-s", "size=4096"}
		if n.Server {
			format = []string{"mkfs.ext4", "-q", "-b", "4096", "-E", "nodiscard,lazy_itable_init=0"}
		}
		script := []string{"sh", "-ec", diskScript, "sh", filepath.Join(n.Dir, "data")}
		_, err := n.Run(ctx, append(script, format...)...)
		return err
	}

	if err := os.Chmod(s.dir, 0o711); err != nil { // the databases do not run as root
		return err
	}
	return testbed.With(ctx, o, time.Minute, func(bed *testbed.Testbed) error {
		s.bed = bed
		return s.compareDisks(ctx, bed.Nodes[0], bed.Nodes[1])
	})
}

func (s *storageBench) compareDisks(ctx context.Context, ext4, xfs *testbed.Node) error {
	imageRatio, ownRatio := s.newResult("ext4-disk-throughput", "%"), s.newResult("own-disk-throughput", "%")
	plain, err := s.start(ctx, ext4, "directory")
	if err != nil {
		return err
	}
	image, err := s.start(ctx, ext4, "image", "--capacity", "512MiB")
	if err != nil {
		return err
	}
	own, err := s.start(ctx, xfs, "own-disk", "--capacity", "512MiB")
	if err != nil {
		return err
	}

	order := []*postgres.Database{image, plain, own}
	for range s.runs {
		rates, err := s.pgbenchEach(ctx, order)
		if err != nil {
			return err
		}
		imageRatio.add(100 * rates[image] / rates[plain])
		ownRatio.add(100 * rates[own] / rates[plain])
		slices.Reverse(order)
	}
	return errors.Join(plain.Stop(ctx), image.Stop(ctx), own.Stop(ctx))
}

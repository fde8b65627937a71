package testbed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/testing/waitfor"
)

// diskSize is the size of the sparse images of Options.OwnDisks.
const diskSize = "32G"

func (n *Node) diskImage() string { return filepath.Join(n.Dir, "data.img") }

// Boot boots the machine and, with Options.OwnDisks, mounts its data directory. Only the machine has the mount, so it
// ends when the machine is powered off.
func (n *Node) Boot() error {
	if err := n.Machine.Boot(); err != nil || !n.bed.OwnDisks {
		return err
	}

	// While the last boot's device exists, mount would reuse its file system, which may have failed.
	ctx := context.Background()
	if _, err := waitfor.Poll(ctx, time.Minute, 20*time.Millisecond, func(context.Context) error {
		devices, err := filepath.Glob("/sys/block/loop*")
		if slices.ContainsFunc(devices, n.isOwnDisk) {
			return fmt.Errorf("%s is still attached to a loop device", n.diskImage())
		}
		return err
	}); err != nil {
		return err
	}

	const script = `[ -e "$1" ] || mkfs.ext4 -q -m 0 -J size=32 -E lazy_itable_init,lazy_journal_init "$1" "$3"
mkdir -p "$2"
mount -o loop,noinit_itable,errors=remount-ro "$1" "$2"`
	_, err := n.Run(ctx, "sh", "-ec", script, "sh", n.diskImage(), n.dataDir(), diskSize)
	return err
}

// isOwnDisk reports whether a block device, given by its directory in /sys, is backed by the node's image.
func (n *Node) isOwnDisk(device string) bool {
	backing, err := os.ReadFile(filepath.Join(device, "loop/backing_file"))
	return err == nil && strings.TrimSpace(string(backing)) == n.diskImage()
}

// openDisk opens the data directory. It fails unless that is on the node's image, so that a fault can never affect one
// of the host's file systems.
func (n *Node) openDisk() (*os.File, error) {
	dir, err := os.Open(n.Path(n.dataDir()))
	if err != nil {
		return nil, err
	}

	var st unix.Stat_t
	err = unix.Fstat(int(dir.Fd()), &st)
	if err != nil || !n.isOwnDisk(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))) {
		return nil, errors.Join(fmt.Errorf("machine %s has no separate disk", n.Name), err, dir.Close())
	}
	return dir, nil
}

// AbortDisk makes the data directory read-only until the next boot, as ext4 does after an I/O error.
func (n *Node) AbortDisk() error {
	dir, err := n.openDisk()
	if err != nil {
		return err
	}
	defer closeAll(dir)

	_, err = n.Run(context.Background(), "mount", "-o", "remount,abort", n.dataDir())
	return err
}

// FillDisk allocates all free space of the data directory, and whatever becomes free later. It takes no space on the
// host.
func (n *Node) FillDisk() (free func() error, err error) {
	dir, err := n.openDisk()
	if err != nil {
		return nil, err
	}
	defer closeAll(dir)

	fd, err := unix.Openat(int(dir.Fd()), ".", unix.O_TMPFILE|unix.O_WRONLY|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, fmt.Errorf("create a file on the disk of %s: %w", n.Name, err)
	}

	var offset int64
	fill := func() error {
		for {
			const step = 1 << 30
			switch err := unix.Fallocate(fd, 0, offset, step); { // ext4 keeps what a failed call has allocated
			case err == nil:
				offset += step
			case errors.Is(err, unix.ENOSPC):
				return nil
			case !errors.Is(err, unix.EINTR):
				return fmt.Errorf("fill the disk of %s: %w", n.Name, err)
			}
		}
	}
	if err := fill(); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}

	ctx, cancel := context.WithCancel(context.Background())
	var filling errgroup.Group
	filling.Go(func() (err error) {
		for err == nil && pause.For(ctx, 100*time.Millisecond) == nil {
			err = fill()
		}
		return err
	})
	return func() error {
		cancel()
		return errors.Join(filling.Wait(), unix.Close(fd))
	}, nil
}

// FreezeDisk makes all writes to the data directory hang. Call thaw before the machine is powered off.
//
// A process that waits for a frozen file system cannot be killed. A separate process therefore thaws it when its input
// is closed, which also happens if this program is killed.
func (n *Node) FreezeDisk() (thaw func() error, err error) {
	dir, err := n.openDisk()
	if err != nil {
		return nil, err
	}
	defer closeAll(dir)

	cmd := exec.Command("sh", "-c", `trap '' HUP INT TERM PIPE
fsfreeze --freeze /proc/self/fd/3 || exit
echo
read -r _
fsfreeze --unfreeze /proc/self/fd/3`)
	cmd.ExtraFiles, cmd.Stderr = []*os.File{dir}, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	thaw = func() error { return errors.Join(in.Close(), cmd.Wait()) }
	if _, err := out.Read(make([]byte, 1)); err != nil {
		return nil, fmt.Errorf("freeze the disk of %s: %w", n.Name, errors.Join(err, thaw()))
	}
	return thaw, nil
}

// FreeBytes returns the free space of the data directory's own disk.
func (n *Node) FreeBytes() (int64, error) {
	dir, err := n.openDisk()
	if err != nil {
		return 0, err
	}
	defer closeAll(dir)

	var st unix.Statfs_t
	err = unix.Fstatfs(int(dir.Fd()), &st)
	return int64(st.Bavail) * st.Bsize, err
}

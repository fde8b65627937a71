package pool

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// abandonedAfter is the age from which a journal cannot belong to a running agent.
const abandonedAfter = time.Minute

// Disk gives access to a pool without an agent, or beside a running one. It works on temporary clones, so images do not
// change. Its mounts are not in any directory, and end with the process.
type Disk struct {
	p     *Pool
	mount *os.File // nil for a native pool
}

// DiskVolume is a volume on a Disk.
type DiskVolume struct {
	Volume
	Record   []byte    // see Pool.SetRecord
	Modified time.Time // of its newest data
	Err      error     // why it cannot be described
}

// OpenDisk opens the pool in a Config.Dir, or returns ErrNotFound.
func OpenDisk(ctx context.Context, dir string) (*Disk, error) {
	k, d := &kernel{dir: dir}, &Disk{p: New(Config{Dir: dir})}
	top := dir
	if exists(k.image()) {
		err := replayGrowth(ctx, k.image())
		if err != nil {
			return nil, err
		}
		// A copy of the image has the same UUID as the original.
		if d.mount, err = mountDetached(ctx, k.image(), "xfs", 0, "nouuid"); err != nil {
			return nil, err
		}
		top = procPath(d.mount)
	} else if held, _ := filepath.Glob(filepath.Join(dir, "volumes", "*", recordFile)); len(held) == 0 {
		return nil, ErrNotFound
	}

	d.p.root = filepath.Join(top, "volumes") // this skips the cleanup, which would disturb an agent
	if info, err := os.Stat(filepath.Join(d.p.root, journalFile)); err == nil {
		d.p.renaming = time.Since(info.ModTime()) > abandonedAfter
	}
	return d, nil
}

// mountDetached returns the root of an image's file system, which is mounted until it is closed.
func mountDetached(ctx context.Context, image, fsType string, flags uintptr, options string) (*os.File, error) {
	dir, err := os.MkdirTemp("", "drover-disk-")
	if err != nil {
		return nil, err
	}
	defer os.Remove(dir) // empty

	target := filepath.Join(dir, "root") // the parent keeps other users out
	if err := mountImage(ctx, image, target, fsType, flags|unix.MS_NOEXEC|unix.MS_NOSUID, options); err != nil {
		return nil, err
	}
	defer os.Remove(target) // empty

	root, err := os.Open(target)
	if err := errors.Join(err, unix.Unmount(target, unix.MNT_DETACH)); err != nil {
		_ = root.Close() // read-only, or nil
		return nil, err
	}
	return root, nil
}

// procPath returns a path of an open file that child processes can use too.
func procPath(f *os.File) string {
	pid, _ := os.Readlink("/proc/self") // using the path reports a missing /proc
	return fmt.Sprintf("/proc/%s/fd/%d", pid, f.Fd())
}

// Close releases the pool.
func (d *Disk) Close() error {
	if d.mount == nil {
		return nil
	}
	return d.mount.Close()
}

// Volumes describes the volumes that have an image.
func (d *Disk) Volumes(ctx context.Context) (all []DiskVolume, err error) {
	ids, err := d.p.Volumes(ctx)
	for _, id := range ids {
		var v DiskVolume
		v.Volume, v.Err = d.p.Volume(ctx, id)
		v.Record, _ = d.p.Record(ctx, id) // the images are usable without it

		newest, hasSnapshot := v.newest()
		v.Modified = newest.Time
		if info, err := os.Stat(filepath.Join(d.p.root, id, liveFile)); err == nil {
			v.Modified = info.ModTime()
		}
		if v.Primary || hasSnapshot || v.Err != nil {
			all = append(all, v)
		}
	}
	return all, err
}

// clone returns an unnamed clone of a snapshot or, for "", of the volume's newest data.
func (d *Disk) clone(ctx context.Context, v Volume, snapshot string) (*os.File, error) {
	dir := filepath.Join(d.p.root, v.ID)
	if snapshot == "" && !v.Primary {
		newest, _ := v.newest()
		snapshot = newest.Name
	}

	var src *os.File
	var err error
	if snapshot != "" {
		src, _, err = d.p.openSnapshot(dir, snapshot)
	} else {
		_ = d.p.flush(v.ID, "") // a damaged file system is read as it is on the disk
		src, err = os.Open(filepath.Join(dir, liveFile))
	}
	if err != nil {
		return nil, err
	}
	defer src.Close() // read-only

	f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := d.p.sys.clone(ctx, f, src); err != nil {
		return nil, errors.Join(fmt.Errorf("clone the image: %w", err), f.Close())
	}
	return f, nil
}

// Read calls read with the root directory of a snapshot or, for "", of the volume's newest data. It returns ErrDamaged
// if e2fsck finds errors, unless repair is set and it can correct them.
func (d *Disk) Read(ctx context.Context, v Volume, snapshot string, repair bool, read func(dir string) error) error {
	f, err := d.clone(ctx, v, snapshot)
	if err != nil {
		return err
	}
	defer f.Close() // temporary

	image := procPath(f)
	if err = checkImage(ctx, image); repair && errors.Is(err, ErrDamaged) {
		if err = d.p.sys.repair(ctx, image); err != nil {
			err = fmt.Errorf("the file system cannot be repaired, so use a snapshot or another node's disk: %w", err)
		}
	}
	if err != nil {
		return err
	}

	root, err := mountDetached(ctx, image, "ext4", unix.MS_RDONLY, "")
	if err != nil {
		return err
	}
	defer root.Close() // read-only
	return read(procPath(root))
}

// checkImage replays the journal of an image, and returns ErrDamaged if its file system has errors.
func checkImage(ctx context.Context, image string) error {
	root, err := mountDetached(ctx, image, "ext4", 0, "errors=remount-ro")
	if isAny(err, unix.EUCLEAN, unix.EBADMSG, unix.EINVAL) {
		return ErrDamaged
	} else if err != nil {
		return err
	}
	if err := errors.Join(root.Close(), awaitDetached(ctx, image)); err != nil {
		return err
	}

	const uncorrected = 4 // a bit of the exit code
	err = runTool(ctx, "e2fsck", "-f", "-n", image)
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.Exited() && exit.ExitCode()&uncorrected != 0 {
		return ErrDamaged
	}
	return err
}

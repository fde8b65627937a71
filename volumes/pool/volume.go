package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// ErrNeedsRemount means that a volume's file system could not grow while it is mounted.
var ErrNeedsRemount = errors.New("the agent lacks the capability CAP_SYS_RESOURCE, so the volume grows when it is " +
	"next mounted; restart the allocations that use it")

// Volume describes what a node has of a volume.
type Volume struct {
	ID        string
	Primary   bool       // the node has the live image
	Mounted   bool       // the live image is mounted
	Capacity  int64      // size of the live image, or else of the newest snapshot
	Used      int64      // disk space of the same image
	Snapshots []Snapshot // oldest first
}

// newest returns the snapshot that represents a volume without a live image.
func (v Volume) newest() (Snapshot, bool) {
	if s, ok := v.Replicated(); ok || len(v.Snapshots) == 0 {
		return s, ok
	}
	return v.Snapshots[len(v.Snapshots)-1], true
}

// Volumes returns the IDs of the volumes in the pool.
func (p *Pool) Volumes(ctx context.Context) ([]string, error) {
	defer p.lockToRead()()
	return p.idsLocked(ctx)
}

func (p *Pool) idsLocked(ctx context.Context) (ids []string, err error) {
	if err := p.openLocked(ctx, false); errors.Is(err, ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	names, err := listNames(p.root)
	for _, name := range names {
		if CheckName(name) == nil && exists(snapshotDir(filepath.Join(p.root, name))) {
			ids = append(ids, name)
		}
	}
	return ids, err
}

// Volume describes a volume, or returns ErrNotFound.
func (p *Pool) Volume(ctx context.Context, id string) (Volume, error) {
	defer p.lockToRead()()
	return p.volumeLocked(ctx, id)
}

func (p *Pool) volumeLocked(ctx context.Context, id string) (Volume, error) {
	v := Volume{ID: id}
	dir, err := p.dirLocked(ctx, id, false)
	if err != nil {
		return v, err
	}
	if v.Snapshots, err = listSnapshots(dir); err != nil {
		return v, err
	}
	switch info, err := os.Stat(filepath.Join(dir, liveFile)); {
	case err == nil:
		v.Primary, v.Mounted = true, p.sys.mounted(p.mountDir(id))
		v.Capacity, v.Used = sizes(info)
	case !errors.Is(err, fs.ErrNotExist):
		return v, err
	default:
		newest, _ := v.newest()
		v.Capacity, v.Used = newest.Capacity, newest.Used
	}
	return v, nil
}

// Record returns what SetRecord has stored for a volume, or nil.
func (p *Pool) Record(ctx context.Context, id string) ([]byte, error) {
	dir, err := p.dir(ctx, id, false)
	if err != nil {
		return nil, err
	}
	data, err := os.ReadFile(filepath.Join(dir, recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}

// SetRecord durably stores the caller's data with a volume, so that neither outlives the other. The volume need not
// have an image yet. Calls for one volume must not overlap with each other, or with its Commit or removal.
func (p *Pool) SetRecord(ctx context.Context, id string, data []byte) error {
	dir, err := p.dir(ctx, id, false)
	if errors.Is(err, ErrNotFound) {
		dir, err = p.dir(ctx, id, true)
	}
	if err != nil {
		return err
	}

	// The other volumes do not wait for the disk meanwhile, and their records share a flush.
	return p.writeFile(filepath.Join(dir, recordFile), data)
}

// Create creates the live image of a new volume. Unless fill is nil, it is called with the empty root directory, and
// the volume exists only if it succeeds. Create returns ErrExist if the node has any image of the volume.
func (p *Pool) Create(ctx context.Context, id string, capacity int64, fill func(dir string) error) error {
	return p.createImage(ctx, id, capacity, false, fill)
}

func (p *Pool) createImage(ctx context.Context, id string, capacity int64, grows bool, fill func(string) error) error {
	defer p.locks.Lock(id)()
	if v, err := p.Volume(ctx, id); err != nil && !errors.Is(err, ErrNotFound) {
		return err
	} else if v.Primary || len(v.Snapshots) > 0 {
		return fmt.Errorf("volume %s: %w", id, ErrExist)
	}
	dir, release, err := p.admit(ctx, id, capacity)
	if err != nil {
		return err
	}
	defer release()
	t, err := p.formatAndFill(ctx, dir, capacity, grows, fill)
	if err != nil {
		return err
	}
	defer t.discard()
	return p.rename(t.Name(), filepath.Join(dir, liveFile))
}

// buildImage returns a synced image of a new file system with the contents that fill writes.
func (p *Pool) buildImage(ctx context.Context, dir string, capacity int64, fill func(string) error) (tempImage, error) {
	return p.formatAndFill(ctx, dir, capacity, false, fill)
}

func (p *Pool) formatAndFill(ctx context.Context, dir string, capacity int64, grows bool,
	fill func(string) error) (tempImage, error) {
	t, err := newTempImage(dir)
	if err != nil {
		return t, err
	}
	if err = t.Truncate(roundUp(capacity, blockSize)); err == nil {
		err = p.sys.format(ctx, t.Name(), grows)
	}
	if err == nil {
		p.step("after format")
		err = p.populate(ctx, t.Name(), fill)
	}
	if err == nil {
		err = p.syncFile(t.File)
	}
	if err != nil {
		t.discard()
	}
	return t, err
}

func (p *Pool) populate(ctx context.Context, image string, fill func(string) error) error {
	root := p.mountDir("." + filepath.Base(image))
	if err := p.sys.mount(ctx, image, root, false); err != nil {
		return err
	}
	p.step("after mount")
	err := removeIfExists(filepath.Join(root, "lost+found")) // databases refuse a directory that is not empty
	if isAny(err, unix.ENOTEMPTY) {                          // it has the files that Repair has recovered
		err = nil
	}
	if err == nil && fill != nil {
		err = fill(root)
	}
	if err == nil {
		err = p.sys.flush(image, root) // unmounting does not report write errors
	}
	return errors.Join(err, p.sys.unmount(context.WithoutCancel(ctx), image, root))
}

// live returns the directory of a volume and the path of its live image, which must exist.
func (p *Pool) live(ctx context.Context, id string) (dir, image string, err error) {
	if dir, err = p.dir(ctx, id, false); err != nil {
		return "", "", err
	}
	image = filepath.Join(dir, liveFile)
	if !exists(image) {
		return "", "", fmt.Errorf("live image of volume %s: %w", id, ErrNotFound)
	}
	return dir, image, nil
}

// Mount mounts a volume unless it is mounted, and returns the mount point.
func (p *Pool) Mount(ctx context.Context, id string) (string, error) {
	defer p.locks.Lock(id)()
	defer p.resizing.Lock(id)()
	dir, image, err := p.live(ctx, id)
	if err != nil {
		return "", err
	}
	if err := p.checkIntact(dir); err != nil {
		return "", err
	}
	target := p.mountDir(id)
	if p.sys.mounted(target) {
		return target, nil
	}
	p.endLineageIfCrashed(id, image)
	p.written.Store(id, uint64(0)) // mounting writes
	if err := p.sys.mount(ctx, image, target, false); isAny(err, unix.EUCLEAN, unix.EBADMSG, unix.EINVAL) {
		return "", fmt.Errorf("%w: %w", p.markDamaged(dir), err)
	} else if err != nil {
		return "", err
	}
	if !errors.Is(p.sys.growMounted(image, target), ErrNeedsRemount) {
		return target, nil // the volume is usable at its old size, and Grow reports any error
	}
	if err := p.remount(ctx, dir, image); err != nil && !p.sys.mounted(target) { // likewise
		return "", err
	}
	return target, nil
}

// remount unmounts a live image, extends its file system, and mounts it again even if that has failed. The caller holds
// both locks of the volume.
func (p *Pool) remount(ctx context.Context, dir, image string) error {
	target := p.mountDir(filepath.Base(dir))
	err := p.sys.unmount(ctx, image, target)
	if err == nil {
		err = p.growUnmounted(ctx, dir, image)
	}
	return errors.Join(err, p.sys.mount(context.WithoutCancel(ctx), image, target, false))
}

// growUnmounted extends the file system of a cleanly unmounted image. It works on a clone, because resize2fs is not
// crash-safe.
func (p *Pool) growUnmounted(ctx context.Context, dir, image string) error {
	src, err := os.Open(image)
	if err != nil {
		return err
	}
	defer src.Close() // read-only
	t, err := p.cloneTemp(ctx, dir, src)
	if err != nil {
		return err
	}
	defer t.discard()
	if err := p.sys.growImage(ctx, t.Name()); err != nil {
		return err
	}
	if err := p.syncFile(t.File); err != nil {
		return err
	}
	return p.rename(t.Name(), image)
}

// Unmount unmounts a volume if it is mounted. It succeeds only when nothing can write to the image any more, in any
// mount namespace, and returns ErrBusy otherwise.
func (p *Pool) Unmount(ctx context.Context, id string) error {
	defer p.locks.Lock(id)()
	defer p.resizing.Lock(id)()
	dir, err := p.dir(ctx, id, false)
	if errors.Is(err, ErrNotFound) {
		return nil
	} else if isDiskFailure(err) { // the image can be neither opened nor written
		return p.sys.unmount(ctx, "", p.mountDir(id))
	} else if err != nil {
		return err
	}
	_ = p.checkIntact(dir) // records errors that only the mount knows of
	if p.sys.mounted(p.mountDir(id)) {
		touch(filepath.Join(dir, liveFile)) // unmounting writes
	}
	p.written.Delete(id)
	return p.sys.unmount(ctx, filepath.Join(dir, liveFile), p.mountDir(id))
}

// checkIdle returns ErrBusy if the live image in dir is in use. The caller holds the volume's lock.
func (p *Pool) checkIdle(ctx context.Context, dir string) error {
	id := filepath.Base(dir)
	if p.sys.mounted(p.mountDir(id)) {
		return fmt.Errorf("volume %s is mounted: %w", id, ErrBusy)
	}
	return p.sys.unmount(ctx, filepath.Join(dir, liveFile), p.mountDir(id))
}

// IsMounted reports whether a volume or a snapshot is mounted at path.
func (p *Pool) IsMounted(path string) bool { return p.sys.mounted(path) }

// Usage describes the file system of a mounted volume.
type Usage struct {
	Size, Used int64
	Full       bool // it has almost no free space or inodes
	NearlyFull bool // df shows at least 90%
}

// Usage returns the usage of a volume, which must be mounted.
func (p *Pool) Usage(v Volume) (Usage, error) {
	if p.cfg.Simulated {
		return Usage{Size: v.Capacity, Used: v.Used}, nil
	}
	var st unix.Statfs_t
	if err := unix.Statfs(p.mountDir(v.ID), &st); err != nil {
		return Usage{}, fmt.Errorf("read the usage of volume %s: %w", v.ID, err)
	}
	return Usage{
		Size: int64(st.Blocks) * st.Bsize, Used: int64(st.Blocks-st.Bfree) * st.Bsize,
		Full:       st.Bavail < st.Blocks/50 || st.Ffree < st.Files/50,
		NearlyFull: st.Blocks-st.Bfree >= 9*st.Bavail,
	}, nil
}

// Grow raises the capacity of a volume's live image. A mounted file system grows at once, and any other when it is
// next mounted. A smaller capacity has no effect.
func (p *Pool) Grow(ctx context.Context, id string, capacity int64) error {
	defer p.locks.Lock(id)()
	defer p.resizing.Lock(id)()
	return p.grow(ctx, id, capacity)
}

// grow implements Grow. The caller holds p.resizing, and also p.locks unless the volume is mounted.
func (p *Pool) grow(ctx context.Context, id string, capacity int64) error {
	_, image, err := p.live(ctx, id)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close() // extend syncs
	if info, err := f.Stat(); err != nil {
		return err
	} else if info.Size() < capacity {
		_, release, err := p.admit(ctx, id, capacity)
		if err != nil {
			return err
		}
		defer release()
		if err := p.extend(f, roundUp(capacity, blockSize)); err != nil {
			return err
		}
		p.step("after extend")
	}
	if !p.sys.mounted(p.mountDir(id)) {
		return nil
	}
	return p.sys.growMounted(image, p.mountDir(id))
}

// Remove deletes a volume with all its snapshots. It returns ErrBusy if the volume is mounted or being pulled. The
// pool's own image is deleted with the last volume.
func (p *Pool) Remove(ctx context.Context, id string) error {
	defer p.locks.Lock(id)()
	dir, err := p.dir(ctx, id, false)
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	if err == nil {
		err = p.checkIdle(ctx, dir)
	}
	if err != nil {
		return err
	}
	trash := filepath.Join(filepath.Dir(dir), "."+id)
	if err := p.moveToTrash(dir, trash); err != nil {
		return err
	}
	if err := os.RemoveAll(trash); err != nil {
		return err
	}
	p.discardIfEmpty(ctx)
	return nil
}

func (p *Pool) moveToTrash(dir, trash string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if id := filepath.Base(dir); p.pulling[id] {
		return fmt.Errorf("volume %s is being replicated: %w", id, ErrBusy)
	}
	if err := os.RemoveAll(trash); err != nil {
		return err
	}
	p.reserved, p.listed = 0, time.Time{}
	p.outdateLocked()
	return p.rename(dir, trash)
}

// discardIfEmpty returns the space of a pool without volumes to the machine.
func (p *Pool) discardIfEmpty(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.root == "" || len(p.pending) > 0 {
		return
	}
	volumes, err := listNames(p.root)
	mounts, _ := listNames(p.mountDir(""))
	if err == nil && len(volumes)+len(mounts) == 0 {
		p.root = ""
		_ = p.sys.close(ctx, true) // a pool that is still in use is opened again
	}
}

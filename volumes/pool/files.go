package pool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/atomicfile"
)

// spareLifetime is how long an unused spare is kept. It holds on to blocks that have been overwritten.
const spareLifetime = 5 * time.Minute

func (p *Pool) syncDir(dir string) error {
	if p.cfg.Simulated {
		return nil
	}
	return atomicfile.SyncDir(dir)
}

func (p *Pool) syncFile(f *os.File) error {
	if p.cfg.Simulated {
		return nil
	}
	return f.Sync()
}

func (p *Pool) writeFile(path string, data []byte) error {
	return atomicfile.Write(path, data, atomicfile.Options{Sync: !p.cfg.Simulated})
}

// rename durably moves a file that has been synced.
func (p *Pool) rename(from, to string) error {
	if err := p.renameUnsynced(from, to); err != nil {
		return err
	}
	return p.syncDir(filepath.Dir(to))
}

func (p *Pool) renameUnsynced(from, to string) error {
	if filepath.Base(to) == liveFile {
		p.lineages.Delete(filepath.Base(filepath.Dir(to)))
	}

	p.step("before rename")
	if err := os.Rename(from, to); err != nil {
		return err
	}
	p.step("after rename")
	return nil
}

// syncParents makes the names of files durable. Together, they need only one flush of the disk.
func (p *Pool) syncParents(paths []string) error {
	for _, path := range paths {
		if err := p.syncDir(filepath.Dir(path)); err != nil {
			return err
		}
	}
	return nil
}

// tempImage is an image that is being prepared.
type tempImage struct{ *os.File }

func newTempImage(dir string) (tempImage, error) {
	f, err := os.CreateTemp(dir, tempPrefix+"*"+imageSuffix)
	return tempImage{f}, err
}

// discard closes the image, and deletes it unless it has been renamed.
func (t tempImage) discard() {
	_ = t.Close()           // an image that is kept has been synced
	_ = os.Remove(t.Name()) // recover deletes what remains
}

// cloneTemp returns a synced clone of src in the directory of a volume.
func (p *Pool) cloneTemp(ctx context.Context, dir string, src *os.File) (tempImage, error) {
	t, err := newTempImage(dir)
	if err != nil {
		return t, err
	}
	if os.Rename(filepath.Join(dir, spareFile), t.Name()) == nil {
		_ = t.Close() // empty
		if t.File, err = os.OpenFile(t.Name(), os.O_RDWR, 0); err != nil {
			return t, err
		}
	}
	p.step("before clone")
	if err = p.sys.clone(ctx, t.File, src); err == nil {
		err = p.syncFile(t.File)
	}
	if err != nil {
		t.discard()
		return t, fmt.Errorf("clone %s: %w", src.Name(), err)
	}
	p.step("after clone")
	return t, nil
}

// recycle removes the image of an obsolete snapshot. Unless it is being read, it becomes the volume's spare: the
// destination of the next clone. Cloning skips the extents that are already shared, so the cost of a snapshot then
// depends on the amount of change instead of the image's fragmentation.
func (p *Pool) recycle(dir, image string) error {
	f, err := os.Open(image)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	if unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		return os.Remove(image)
	}
	// The image is overwritten next, so its old name must not return after a power failure.
	if err := os.Rename(image, filepath.Join(dir, spareFile)); err != nil {
		return err
	}
	p.spares[filepath.Base(dir)] = time.Now()
	return errors.Join(unix.Flock(int(f.Fd()), unix.LOCK_UN), p.syncDir(filepath.Dir(image)))
}

// sizes returns the length of a file and the disk space that it occupies, including shared blocks.
func sizes(info fs.FileInfo) (length, allocated int64) {
	return info.Size(), info.Sys().(*syscall.Stat_t).Blocks * 512
}

// extend makes a file at least size bytes long.
func (p *Pool) extend(f *os.File, size int64) error {
	info, err := f.Stat()
	if err != nil || info.Size() >= size {
		return err
	}
	if err := f.Truncate(size); err != nil {
		return err
	}
	return p.syncFile(f)
}

// punchHole makes a range of a file read as zeros and frees its blocks.
func punchHole(f *os.File, offset, length int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, length)
}

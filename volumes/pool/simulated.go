package pool

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/archive"
)

const defaultSimulatedSize = 100 << 30

// simulated implements system with ordinary files. An image is a sparse file that starts with a tar archive. Mounting
// unpacks it into a directory, and flushing packs it again. Two blocks count as shared if their contents are equal.
type simulated struct {
	dir  string
	size int64

	mountedSizes sync.Map // an int64 by mount point; the size of the file system
}

func (s *simulated) root() string { return filepath.Join(s.dir, "volumes") }

func (*simulated) probe() error                               { return nil }
func (*simulated) close(context.Context, bool) error          { return nil }
func (s *simulated) limit() (int64, error)                    { return cmp.Or(s.size, defaultSimulatedSize), nil }
func (*simulated) reserve(int64) error                        { return nil }
func (*simulated) settle()                                    {}
func (*simulated) format(context.Context, string, bool) error { return nil }
func (*simulated) mounted(dir string) bool                    { return exists(dir) }
func (*simulated) growImage(context.Context, string) error    { return nil }

// growsOnline is true unless the pool's directory has a file named grows-offline.
func (s *simulated) growsOnline() bool { return !exists(filepath.Join(s.dir, "grows-offline")) }

func (s *simulated) growMounted(image, dir string) error {
	info, err := os.Stat(image)
	if err != nil {
		return err
	}
	if size, known := s.mountedSizes.Load(dir); known && size != info.Size() && !s.growsOnline() {
		return ErrNeedsRemount
	}
	s.mountedSizes.Store(dir, info.Size())
	return nil
}

func (*simulated) shrinkImage(_ context.Context, image string, size int64) error {
	return os.Truncate(image, size)
}

// space counts the lengths of the files, and has no limit for their number.
func (s *simulated) space(dir string) (Space, error) {
	if _, known := s.mountedSizes.Load(dir); !known { // an earlier agent has mounted it
		if err := s.growMounted(filepath.Join(s.root(), filepath.Base(dir), liveFile), dir); err != nil {
			return Space{}, err
		}
	}
	stored, _ := s.mountedSizes.Load(dir)
	size, _ := stored.(int64)

	free := size
	err := filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() { // a task may have just removed it
			free -= info.Size()
		}
		return nil
	})
	return Space{Size: size, Free: max(0, free)}, err
}

func (s *simulated) open(_ context.Context, create bool) (string, error) {
	if !create && !exists(s.root()) {
		return "", ErrNotFound
	}
	return s.root(), os.MkdirAll(s.root(), 0o700)
}

func (s *simulated) usage() (size, free int64, err error) {
	size, err = s.limit()
	return size, size, err
}

// contents returns an image up to the end of its last data.
func contents(f *os.File) ([]byte, error) {
	var end int64
	for {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break
		} else if err != nil {
			return nil, err
		}
		if end, err = f.Seek(start, unix.SEEK_HOLE); err != nil {
			return nil, err
		}
	}
	data := make([]byte, end)
	_, err := f.ReadAt(data, 0)
	return data, err
}

func overwrite(f *os.File, data []byte, size int64) error {
	if int64(len(data)) > size {
		return unix.ENOSPC
	}
	err := f.Truncate(0)
	if err == nil {
		_, err = f.WriteAt(data, 0)
	}
	return errors.Join(err, f.Truncate(size))
}

func (*simulated) clone(_ context.Context, dst, src *os.File) error {
	info, err := src.Stat()
	if err != nil {
		return err
	}
	data, err := contents(src)
	if err != nil {
		return err
	}
	return overwrite(dst, data, info.Size())
}

func (*simulated) extents(f *os.File) (all []extent, err error) {
	data, err := contents(f)
	for start := 0; start < len(data); start += blockSize {
		end := min(start+blockSize, len(data))
		if block := data[start:end]; !isZero(block) {
			all = append(all, extent{span{int64(start), int64(end)}, int64(xxhash.Sum64(block) >> 2)})
		}
	}
	return all, err
}

func (s *simulated) mount(_ context.Context, image, dir string, _ bool) error {
	if exists(dir) {
		return nil
	}
	f, err := os.Open(image)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	if info, err := f.Stat(); err == nil {
		s.mountedSizes.Store(dir, info.Size())
	}

	staging := filepath.Join(filepath.Dir(dir), "."+filepath.Base(dir))
	if err := os.MkdirAll(staging, 0o755); err != nil {
		return err
	}
	if err := unpack(staging, f); err != nil {
		return err
	}
	return os.Rename(staging, dir)
}

func unpack(dir string, image io.Reader) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() // only a handle

	x := archive.Extractor{Root: root, Overwrite: archive.Replace}
	return archive.Walk(tar.NewReader(image), func(h *tar.Header, r io.Reader) error {
		if err := x.Extract(h, r); err != nil || h.Typeflag == tar.TypeSymlink {
			return err
		}
		return root.Chmod(h.Name, h.FileInfo().Mode().Perm())
	})
}

func (*simulated) flush(image, dir string) error {
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if err == nil {
			err = pack(w, dir, name)
		}
		if errors.Is(err, fs.ErrNotExist) { // a task has just removed it
			return nil
		}
		return err
	})
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil {
		err = overwrite(f, buf.Bytes(), info.Size())
	}
	return errors.Join(err, f.Close())
}

func pack(w *tar.Writer, dir, name string) error {
	path := filepath.Join(dir, name)
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	h := &tar.Header{Name: name, Mode: int64(info.Mode().Perm()), Typeflag: tar.TypeDir}
	var data []byte
	switch {
	case info.Mode()&fs.ModeSymlink != 0:
		h.Typeflag = tar.TypeSymlink
		h.Linkname, err = os.Readlink(path)
	case info.Mode().IsRegular():
		data, err = os.ReadFile(path)
		h.Typeflag, h.Size = tar.TypeReg, int64(len(data))
	case !info.IsDir():
		return nil
	}
	if err == nil {
		err = w.WriteHeader(h)
	}
	if err == nil {
		_, err = w.Write(data)
	}
	return err
}

func (s *simulated) unmount(_ context.Context, image, dir string) error {
	if image == "" && CheckName(filepath.Base(dir)) == nil { // the mount point of a live image
		image = filepath.Join(s.root(), filepath.Base(dir), liveFile)
	}
	if image != "" && exists(dir) {
		if err := s.flush(image, dir); err != nil {
			return err
		}
	}
	s.mountedSizes.Delete(dir)
	return os.RemoveAll(dir)
}

func (s *simulated) cloneAtOnce(ctx context.Context, dst, src *os.File) error {
	return s.clone(ctx, dst, src)
}

func (s *simulated) whileFrozen(dirs []string, f func() error) error {
	for _, dir := range dirs {
		if err := s.flush(filepath.Join(s.root(), filepath.Base(dir), liveFile), dir); err != nil {
			return err
		}
	}
	return f()
}

func (*simulated) thaw(string)                          {}
func (*simulated) hasErrors(_, _ string) bool           { return false }
func (*simulated) repair(context.Context, string) error { return nil }

// testWrite fails while the pool's directory has a file named disk-failed.
func (s *simulated) testWrite(string) error {
	if exists(filepath.Join(s.dir, "disk-failed")) {
		return unix.EIO
	}
	return nil
}

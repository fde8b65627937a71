package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// measuredBlock is the block size to which Measure rounds each file.
	measuredBlock = 4096
	// measuredBatch is the number of names that Measure reads at a time, so that a huge directory costs no more.
	measuredBatch = 512
	// maxMeasuredDepth is the depth of the longest path that can be copied.
	maxMeasuredDepth = maxSentPathBytes / 2
)

// Usage is the space that a copy of a directory needs.
type Usage struct {
	Data   int64 // bytes in whole blocks, without holes. A file with several names counts once.
	Length int64 // bytes with holes
	Files  int64 // entries other than directories
	Dirs   int64 // without the directory itself
}

// errMeasuredEnough ends a measurement early.
var errMeasuredEnough = errors.New("measured enough")

// Measure returns the usage of a volume's directory, which may be in use. It returns a lower bound as soon as isEnough
// accepts one. It reads no file's contents.
func (s *Store) Measure(ctx context.Context, dir string, isEnough func(Usage) bool) (Usage, error) {
	root, err := os.OpenFile(s.data(dir), os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return Usage{}, err
	}
	defer root.Close() // read-only

	m := &measurer{isEnough: isEnough, linked: map[inode]bool{}}
	if err := m.addDir(ctx, root, 0); err != nil && !errors.Is(err, errMeasuredEnough) {
		return Usage{}, err
	}
	return m.Usage, nil
}

// measurer adds up a tree. It follows no links, because tasks can replace any entry meanwhile.
type measurer struct {
	Usage
	isEnough func(Usage) bool
	linked   map[inode]bool // the files with several names that it has seen
}

func (m *measurer) addDir(ctx context.Context, dir *os.File, depth int) error {
	if depth > maxMeasuredDepth {
		return fmt.Errorf("directories are nested more than %d deep: %w", maxMeasuredDepth, unix.ENAMETOOLONG)
	}

	for ctx.Err() == nil {
		names, err := dir.Readdirnames(measuredBatch)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}

		for _, name := range names {
			err := m.addEntry(ctx, dir, name, depth)
			wasReplaced := errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP)
			switch {
			case err != nil && !wasReplaced:
				return err
			case m.isEnough(m.Usage):
				return errMeasuredEnough
			}
		}
	}
	return ctx.Err()
}

func (m *measurer) addEntry(ctx context.Context, dir *os.File, name string, depth int) error {
	var st unix.Stat_t
	if err := unix.Fstatat(int(dir.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &fs.PathError{Op: "stat", Path: name, Err: err}
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR {
		return m.addFile(dir, name, &st)
	}

	m.Dirs++
	child, err := openEntry(dir, name, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer child.Close() // read-only
	return m.addDir(ctx, child, depth+1)
}

func (m *measurer) addFile(dir *os.File, name string, st *unix.Stat_t) (err error) {
	m.Files++
	if id := (inode{uint64(st.Dev), st.Ino}); m.linked[id] {
		return nil
	} else if st.Nlink > 1 {
		m.linked[id] = true
	}

	// A file with fewer blocks than its length is sparse or compressed, and a copy keeps only the holes.
	data := st.Size
	if st.Mode&unix.S_IFMT == unix.S_IFREG && st.Blocks*512 < st.Size {
		data, err = dataBytes(dir, name)
	}

	m.Length += st.Size
	m.Data += (data + measuredBlock - 1) / measuredBlock * measuredBlock
	return err
}

// dataBytes returns the length of a regular file without its holes.
func dataBytes(dir *os.File, name string) (n int64, err error) {
	entry, err := openEntry(dir, name, unix.O_PATH) // merely opening a device can have effects
	if err != nil {
		return 0, err
	}
	defer entry.Close()

	info, err := entry.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return 0, err
	}
	f, err := os.Open(fmt.Sprintf("/proc/self/fd/%d", entry.Fd()))
	if err != nil {
		return 0, err
	}
	defer f.Close() // read-only

	for _, e := range dataExtents(f, info.Size()) {
		n += e.length
	}
	return n, nil
}

func openEntry(dir *os.File, name string, flags int) (*os.File, error) {
	fd, err := unix.Openat(int(dir.Fd()), name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}

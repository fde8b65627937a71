package volumes

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/archive"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/mountsafe"
)

// ErrSource indicates that the source of a copy could not be read to the end. The copy may be retried.
var ErrSource = errors.New("the copy was interrupted")

// Receive creates a volume from the output of Send and returns its path. Everything except sockets is restored, and
// sparse files stay sparse. progress is called with the bytes written and the total. An interrupted copy
// leaves no volume.
func (s *Store) Receive(name, dir string, r io.Reader, progress func(copied, total int64)) (string, error) {
	if err := s.prepare(); err != nil {
		return "", err
	}
	if _, err := os.Lstat(s.data(dir)); err == nil { // a retry of a copy that already succeeded
		return s.claim(name, dir)
	}
	staging, err := s.stage(dir)
	if err != nil {
		return "", err
	}
	if err := Unpack(staging, r, progress); err != nil {
		return "", errors.Join(err, mountsafe.RemoveAll(staging))
	}
	return s.commit(name, dir)
}

// Unpack extracts the output of Pack into an empty directory. After an error the directory may be partly filled.
func Unpack(dir string, r io.Reader, progress func(copied, total int64)) error {
	root, err := os.OpenRoot(dir) // keeps links from escaping dir
	if err != nil {
		return err
	}
	defer root.Close()

	z, err := archive.Decompress(r, "zst")
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSource, err)
	}
	defer z.Close() // read-only

	in := &receiver{root: root, packed: true, progress: progress, canceled: func() error { return nil }}
	err = in.extractAll(source{z})
	if errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, ErrSource) {
		return fmt.Errorf("%w: %w", ErrSource, err)
	}
	return err
}

// source wraps read errors in ErrSource.
type source struct{ r io.Reader }

// Read implements io.Reader.
func (s source) Read(b []byte) (int, error) {
	n, err := s.r.Read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %w", ErrSource, err)
	}
	return n, err
}

type receiver struct {
	root          *os.Root
	progress      func(copied, total int64)
	canceled      func() error
	limits        *importLimits // nil for an archive from another node
	copied, total int64
	entries       int
	buffer        []byte
	dirs          deferred // their metadata is restored last

	packed      bool              // the archive is the output of Pack
	own         bool              // this package wrote the archive, in any version
	unallocated deferred          // files that were written with holes and should have none
	owners      map[ownerName]int // the IDs of the names that entries have had
}

func (in *receiver) extractAll(r io.Reader) error {
	in.owners = map[ownerName]int{}
	in.dirs.root, in.unallocated.root = in.root, in.root
	defer in.dirs.close()
	defer in.unallocated.close()

	x := &archive.Extractor{Root: in.root, Overwrite: archive.ReplaceFiles, Write: in.writeFile, Special: in.makeNode}
	entries := archive.NewReader(r, archive.Limits{}) // in.limits counts the space on disk instead
	err := archive.Walk(entries, func(h *tar.Header, content io.Reader) error {
		if in.entries == 0 {
			in.own = h.Name == "." // tar programs write "./"
		}
		in.entries++
		in.noteOwners(h)
		if err := in.extract(x, h, content); err != nil {
			return fmt.Errorf("write %.300q: %w", h.Name, err)
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case in.entries == 0 && in.limits != nil:
		return errors.New("it is empty")
	case in.entries == 0:
		return ErrSource
	}

	if err := in.finish(&in.unallocated, "allocate", in.allocate); err != nil {
		return err
	}
	return in.finish(&in.dirs, "write", in.restoreMetadata)
}

// finish does the work that was deferred to the end of the archive.
func (in *receiver) finish(entries *deferred, verb string, work func(*tar.Header) error) error {
	return entries.drain(func(h *tar.Header) error {
		if err := work(h); err != nil {
			return fmt.Errorf("%s %.300q: %w", verb, h.Name, err)
		}
		return in.canceled()
	})
}

func (in *receiver) extract(x *archive.Extractor, h *tar.Header, r io.Reader) error {
	h.Name = path.Clean(h.Name)
	if err := in.canceled(); err != nil {
		return err
	}
	if in.limits != nil {
		in.limits.deferred = in.dirs.size + in.unallocated.size
		if err := in.limits.checkEntry(h); err != nil {
			return err
		}
	}

	switch err := x.Extract(h, r); {
	case err != nil, h.Typeflag == tar.TypeLink:
		return err
	case h.Typeflag == tar.TypeDir:
		if total, err := strconv.ParseInt(h.PAXRecords[totalKey], 10, 64); err == nil {
			in.total = total
		}
		return in.dirs.add(h)
	}
	return in.restoreMetadata(h)
}

// writeFile fills a regular file, leaving holes for blocks of zeros.
func (in *receiver) writeFile(f *os.File, h *tar.Header, r io.Reader) error {
	if in.buffer == nil {
		in.buffer = make([]byte, 256<<10)
	}
	for offset := int64(0); offset < h.Size; {
		n, err := io.ReadFull(r, in.buffer[:min(int64(len(in.buffer)), h.Size-offset)])
		if err := errs.First(err, in.canceled()); err != nil {
			return err
		}
		if err := in.writeData(f, in.buffer[:n], offset); err != nil {
			return err
		}

		// The disk then works while the rest arrives. Small files are cheaper to write together, in the final sync.
		if n == len(in.buffer) {
			_ = unix.SyncFileRange(int(f.Fd()), offset, int64(n), unix.SYNC_FILE_RANGE_WRITE) // the sync reports errors
		}

		offset += int64(n)
		in.copied += int64(n)
		in.progress(in.copied, in.total)
	}

	info, err := f.Stat()
	if err == nil && info.Size() < h.Size { // it ends with a hole
		err = f.Truncate(h.Size)
	}
	return errors.Join(err, in.noteHoles(h, f))
}

// writeData writes the blocks of data that are not all zeros.
func (in *receiver) writeData(f *os.File, data []byte, offset int64) error {
	var zeros [4096]byte
	for start := 0; start < len(data); {
		end := start
		for end < len(data) {
			block := data[end:min(end+len(zeros), len(data))]
			if bytes.Equal(block, zeros[:len(block)]) {
				break
			}
			end += len(block)
		}
		if in.limits != nil {
			if err := in.limits.add(end - start); err != nil {
				return err
			}
		}
		if _, err := f.WriteAt(data[start:end], offset+int64(start)); err != nil {
			return err
		}
		start = end + len(zeros)
	}
	return nil
}

// makeNode creates a named pipe or a device file.
func (in *receiver) makeNode(h *tar.Header) error {
	kinds := map[byte]uint32{tar.TypeFifo: unix.S_IFIFO, tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK}
	kind, known := kinds[h.Typeflag]
	if !known {
		return fmt.Errorf("unsupported entry type %q", h.Typeflag)
	}
	device := unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor))
	return in.inParent(h.Name, func(dir int, base string) error {
		return unix.Mknodat(dir, base, kind|0o600, int(device))
	})
}

// inParent calls do with a descriptor of the directory that contains name.
func (in *receiver) inParent(name string, do func(dir int, base string) error) error {
	dir, err := in.root.OpenFile(path.Dir(name), os.O_RDONLY|unix.O_DIRECTORY, 0) // opening a pipe would block
	if err != nil {
		return err
	}
	defer dir.Close() // read-only
	return do(int(dir.Fd()), path.Base(name))
}

// setOwner sets a file's owner. It does nothing unless the agent runs as root.
func (in *receiver) setOwner(h *tar.Header) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return in.root.Lchown(h.Name, h.Uid, h.Gid)
}

// restoreMetadata restores a file's owner, extended attributes, mode, ACLs and times. The owner is set first, because
// chown clears the setuid and setgid bits and file capabilities.
func (in *receiver) restoreMetadata(h *tar.Header) error {
	if err := in.setOwner(h); err != nil {
		return err
	}
	switch h.Typeflag {
	case tar.TypeSymlink:
		at := unix.Timespec{Sec: h.ModTime.Unix(), Nsec: int64(h.ModTime.Nanosecond())}
		return in.inParent(h.Name, func(dir int, base string) error {
			return unix.UtimesNanoAt(dir, base, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
		})
	case tar.TypeReg, tar.TypeGNUSparse, tar.TypeDir:
		if err := in.setXattrs(h); err != nil {
			return err
		}
	}
	if err := in.root.Chmod(h.Name, h.FileInfo().Mode()); err != nil {
		return err
	}
	if err := in.setACLs(h); err != nil {
		return err
	}
	return in.root.Chtimes(h.Name, h.ModTime, h.ModTime)
}

func (in *receiver) setXattrs(h *tar.Header) error {
	for key, value := range h.PAXRecords {
		name, ok := strings.CutPrefix(key, xattrKey)
		if !ok || name == selinux {
			continue
		}
		if !in.own || h.PAXRecords["comment"] == escapedComment { // earlier versions did not escape names
			name = xattrUnescaper.Replace(name)
		}
		if err := in.setXattr(h.Name, name, []byte(value)); err != nil {
			return fmt.Errorf("extended attribute %.100q: %w", name, err)
		}
	}
	return nil
}

func (in *receiver) setXattr(file, name string, value []byte) error {
	f, err := in.root.OpenFile(file, os.O_RDONLY|unix.O_NONBLOCK, 0) // a link may lead to a pipe by now
	if err != nil {
		return err
	}
	return errors.Join(unix.Fsetxattr(int(f.Fd()), name, value, 0), f.Close())
}

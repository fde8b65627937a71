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

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"
)

// ErrSource indicates that the source of a copy could not be read to the end. The copy may be retried.
var ErrSource = errors.New("the copy was interrupted")

// Receive creates a volume from the output of Send and returns its path. Everything except sockets is restored, and
// blocks of zeros are stored sparsely. progress is called with the bytes written and the total. An interrupted copy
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
		return "", errors.Join(err, os.RemoveAll(staging))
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
	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer z.Close()
	in := &receiver{root: root, progress: progress}
	if err := in.extractAll(tar.NewReader(source{z})); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, source{z}) // verifies the checksum that follows the archive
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
	copied, total int64
	dirs          []*tar.Header // their metadata is restored last
}

func (in *receiver) extractAll(tr *tar.Reader) error {
	for {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if err := in.extract(h, tr); err != nil {
			return fmt.Errorf("write %s: %w", h.Name, err)
		}
	}
	if len(in.dirs) == 0 {
		return ErrSource
	}
	for i := len(in.dirs) - 1; i >= 0; i-- {
		if err := in.restoreMetadata(in.dirs[i]); err != nil {
			return fmt.Errorf("write %s: %w", in.dirs[i].Name, err)
		}
	}
	return nil
}

func (in *receiver) extract(h *tar.Header, r io.Reader) error {
	h.Name = path.Clean(h.Name)
	switch h.Typeflag {
	case tar.TypeDir:
		if total, err := strconv.ParseInt(h.PAXRecords[totalKey], 10, 64); err == nil {
			in.total = total
		}
		in.dirs = append(in.dirs, h)
		if h.Name == "." {
			return nil
		}
		return in.root.Mkdir(h.Name, 0o700)
	case tar.TypeLink:
		return in.root.Link(path.Clean(h.Linkname), h.Name)
	case tar.TypeSymlink:
		if err := in.root.Symlink(h.Linkname, h.Name); err != nil {
			return err
		}
		return in.setOwner(h)
	case tar.TypeReg:
		if err := in.writeFile(h.Name, h.Size, r); err != nil {
			return err
		}
	default:
		if err := in.makeNode(h); err != nil {
			return err
		}
	}
	return in.restoreMetadata(h)
}

// writeFile writes a regular file, leaving holes for blocks of zeros.
func (in *receiver) writeFile(name string, size int64, r io.Reader) error {
	f, err := in.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close() // on success, closed below
	block, zeros := make([]byte, 64<<10), make([]byte, 64<<10)
	for offset := int64(0); offset < size; {
		n, err := io.ReadFull(r, block[:min(int64(len(block)), size-offset)])
		if err != nil {
			return err
		}
		if !bytes.Equal(block[:n], zeros[:n]) {
			if _, err := f.WriteAt(block[:n], offset); err != nil {
				return err
			}
		}
		offset += int64(n)
		in.copied += int64(n)
		in.progress(in.copied, in.total)
	}
	return errors.Join(f.Truncate(size), f.Close())
}

// makeNode creates a named pipe or a device file.
func (in *receiver) makeNode(h *tar.Header) error {
	kinds := map[byte]uint32{tar.TypeFifo: unix.S_IFIFO, tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK}
	kind, known := kinds[h.Typeflag]
	if !known {
		return fmt.Errorf("unsupported entry type %q", h.Typeflag)
	}
	dir, err := in.root.OpenFile(path.Dir(h.Name), os.O_RDONLY|unix.O_DIRECTORY, 0) // opening a pipe would block
	if err != nil {
		return err
	}
	defer dir.Close() // read-only
	device := unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor))
	return unix.Mknodat(int(dir.Fd()), path.Base(h.Name), kind|0o600, int(device))
}

// setOwner sets a file's owner. It does nothing unless the agent runs as root.
func (in *receiver) setOwner(h *tar.Header) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return in.root.Lchown(h.Name, h.Uid, h.Gid)
}

// restoreMetadata restores a file's owner, extended attributes, mode and times. The owner is set first, because chown
// clears the setuid and setgid bits and file capabilities.
func (in *receiver) restoreMetadata(h *tar.Header) error {
	if err := in.setOwner(h); err != nil {
		return err
	}
	if h.Typeflag == tar.TypeReg || h.Typeflag == tar.TypeDir {
		if err := in.setXattrs(h); err != nil {
			return err
		}
	}
	if err := in.root.Chmod(h.Name, h.FileInfo().Mode()); err != nil {
		return err
	}
	return in.root.Chtimes(h.Name, h.ModTime, h.ModTime)
}

func (in *receiver) setXattrs(h *tar.Header) error {
	for key, value := range h.PAXRecords {
		name, ok := strings.CutPrefix(key, xattrKey)
		if !ok {
			continue
		}
		f, err := in.root.Open(h.Name)
		if err != nil {
			return err
		}
		err = unix.Fsetxattr(int(f.Fd()), name, []byte(value), 0)
		if err = errors.Join(err, f.Close()); err != nil {
			return fmt.Errorf("extended attribute %s: %w", name, err)
		}
	}
	return nil
}

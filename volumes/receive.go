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

// ErrSource is that of a copy that could not be read to its end: it may be tried again.
var ErrSource = errors.New("the copy broke off")

// Receive makes a volume of what Send wrote, as it was there but for sockets; where files have nothing but zeros they
// take no room. progress hears of the bytes written, of how many. A copy that breaks off leaves no volume.
func (s *Store) Receive(name, dir string, r io.Reader, progress func(copied, total int64)) (string, error) {
	if err := s.prepare(); err != nil {
		return "", err
	}
	if _, err := os.Lstat(s.data(dir)); err == nil { // whoever asked did not hear of it
		return s.claim(name, dir)
	}
	part, err := s.begin(dir)
	if err != nil {
		return "", err
	}
	if err := Unpack(part, r, progress); err != nil {
		return "", errors.Join(err, os.RemoveAll(part))
	}
	return s.finish(name, dir)
}

// Unpack fills an empty directory with what Pack wrote. After an error it holds a part.
func Unpack(dir string, r io.Reader, progress func(copied, total int64)) error {
	root, err := os.OpenRoot(dir) // no link leads out of it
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
	if err := in.all(tar.NewReader(source{z})); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, source{z}) // its checksum is behind the archive's end
	return err
}

// source marks errors that are the sender's.
type source struct{ r io.Reader }

// Read reads.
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
	dirs          []*tar.Header // which get their times and modes last
}

func (in *receiver) all(tr *tar.Reader) error {
	for {
		h, err := tr.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if err := in.entry(h, tr); err != nil {
			return fmt.Errorf("write %s: %w", h.Name, err)
		}
	}
	if len(in.dirs) == 0 {
		return ErrSource
	}
	for i := len(in.dirs) - 1; i >= 0; i-- {
		if err := in.dress(in.dirs[i]); err != nil {
			return fmt.Errorf("write %s: %w", in.dirs[i].Name, err)
		}
	}
	return nil
}

func (in *receiver) entry(h *tar.Header, r io.Reader) error {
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
		return in.own(h)
	case tar.TypeReg:
		if err := in.file(h.Name, h.Size, r); err != nil {
			return err
		}
	default:
		if err := in.node(h); err != nil {
			return err
		}
	}
	return in.dress(h)
}

// file writes a file, without the blocks that hold nothing.
func (in *receiver) file(name string, size int64, r io.Reader) error {
	f, err := in.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close() // closed below when all went well
	block, zeros := make([]byte, 64<<10), make([]byte, 64<<10)
	for at := int64(0); at < size; {
		n, err := io.ReadFull(r, block[:min(int64(len(block)), size-at)])
		if err != nil {
			return err
		}
		if !bytes.Equal(block[:n], zeros[:n]) {
			if _, err := f.WriteAt(block[:n], at); err != nil {
				return err
			}
		}
		at += int64(n)
		in.copied += int64(n)
		in.progress(in.copied, in.total)
	}
	return errors.Join(f.Truncate(size), f.Close())
}

// node makes a pipe or a device.
func (in *receiver) node(h *tar.Header) error {
	kinds := map[byte]uint32{tar.TypeFifo: unix.S_IFIFO, tar.TypeChar: unix.S_IFCHR, tar.TypeBlock: unix.S_IFBLK}
	kind, known := kinds[h.Typeflag]
	if !known {
		return fmt.Errorf("what is %q", h.Typeflag)
	}
	dir, err := in.root.OpenFile(path.Dir(h.Name), os.O_RDONLY|unix.O_DIRECTORY, 0) // opening a pipe would block
	if err != nil {
		return err
	}
	defer dir.Close() // only read
	device := unix.Mkdev(uint32(h.Devmajor), uint32(h.Devminor))
	return unix.Mknodat(int(dir.Fd()), path.Base(h.Name), kind|0o600, int(device))
}

// own gives a file its owner. An agent that is not root has only its own.
func (in *receiver) own(h *tar.Header) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return in.root.Lchown(h.Name, h.Uid, h.Gid)
}

// dress gives a file all that it had beside its content. The owner comes first: changing it takes bits of the mode and
// capabilities away.
func (in *receiver) dress(h *tar.Header) error {
	if err := in.own(h); err != nil {
		return err
	}
	if h.Typeflag == tar.TypeReg || h.Typeflag == tar.TypeDir {
		if err := in.attributes(h); err != nil {
			return err
		}
	}
	if err := in.root.Chmod(h.Name, h.FileInfo().Mode()); err != nil {
		return err
	}
	return in.root.Chtimes(h.Name, h.ModTime, h.ModTime)
}

func (in *receiver) attributes(h *tar.Header) error {
	for key, value := range h.PAXRecords {
		name, is := strings.CutPrefix(key, xattrKey)
		if !is {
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

package volumes

import (
	"archive/tar"
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// holeBytes returns by how much a file's size exceeds the space that it takes.
func holeBytes(info fs.FileInfo) int64 { return info.Size() - info.Sys().(*syscall.Stat_t).Blocks*512 }

func fullyAllocated(info fs.FileInfo) bool { return holeBytes(info) <= 0 }

// noteHoles remembers a file that was just written if it has holes, and the original had none.
func (in *receiver) noteHoles(h *tar.Header, f *os.File) error {
	sparse := h.Typeflag == tar.TypeGNUSparse || h.PAXRecords["GNU.sparse.major"] != "" ||
		h.PAXRecords["GNU.sparse.size"] != ""
	if in.packed {
		sparse = h.PAXRecords[allocatedKey] == ""
	}
	if sparse {
		return nil
	}

	info, err := f.Stat()
	if err != nil || fullyAllocated(info) {
		return err
	}
	return in.unallocated.add(&tar.Header{Name: h.Name, Size: h.Size})
}

// allocate reserves space for the holes of a file, if there is room. It runs after all data is written, because tar
// without --sparse stores a sparse file like any other, and that file may be larger than the volume.
func (in *receiver) allocate(h *tar.Header) error {
	info, err := in.root.Lstat(h.Name)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() || info.Size() != h.Size || fullyAllocated(info) { // a later entry has replaced it
		return nil
	}
	if room, err := in.room(); err != nil || room < holeBytes(info) {
		return err
	}

	if err := in.root.Chmod(h.Name, 0o600); err != nil {
		return err
	}
	f, err := in.root.OpenFile(h.Name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close() // nothing is written

	// fallocate changes the metadata as a write does. It is read from the file, which may be a later version than h.
	current, err := tar.FileInfoHeader(info, "")
	if err != nil {
		return err
	}
	if current.PAXRecords, err = xattrs(f); err != nil {
		return err
	}
	current.Name = h.Name
	if err := unix.Fallocate(int(f.Fd()), 0, 0, h.Size); err != nil && !errors.Is(err, unix.ENOTSUP) {
		return err
	}

	if in.limits != nil {
		in.limits.Bytes += holeBytes(info)
	}
	return in.restoreMetadata(current)
}

// room returns how many more bytes may be allocated.
func (in *receiver) room() (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(in.root.Name(), &st); err != nil {
		return 0, err
	}
	room, l := int64(st.Bavail)*int64(st.Bsize)-checkBytes, in.limits
	if l == nil {
		return room, nil
	}

	room = min(room, l.maxBytes-l.Bytes-l.Entries*entryBytes)
	if l.free == nil {
		return room, nil
	}
	free, err := l.free()
	return min(room, free-checkBytes), err
}

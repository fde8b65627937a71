package pool

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// EXT4_IOC_SHUTDOWN and its argument EXT4_GOING_FLAGS_NOLOGFLUSH.
const (
	ext4Shutdown   = 0x8004587d
	ext4NoLogFlush = 2
)

// CheckSnapshotMount returns an error if reads of a mounted snapshot may have failed or returned incomplete data.
func (p *Pool) CheckSnapshotMount(id, handle string) error {
	// This call fails after a shutdown, even if the directory is cached.
	if _, err := unix.Getxattr(p.mountDir(id+"@"+handle), "user.none", nil); errors.Is(err, unix.EIO) {
		return errors.New("its snapshot became unreadable, because the node's storage pool was full or failed; " +
			"free space in the pool and try again")
	}
	return nil
}

// reader identifies a mounted snapshot.
type reader struct{ id, handle string }

// revokeReadersLocked frees the space of mounted snapshots while half of the headroom is in use. Their readers get I/O
// errors, which the writers of all volumes would otherwise get. left is true if it has spared one.
func (p *Pool) revokeReadersLocked(all []Volume) (revoked []Reclaimed, left bool, err error) {
	var readers []reader
	for _, v := range all {
		if changing := v.Mounted || !v.Primary; !changing { // its backup must work in a full pool
			continue
		}
		handles, listErr := p.SnapshotMounts(v.ID)
		err = errors.Join(err, listErr)
		for _, handle := range handles {
			readers = append(readers, reader{v.ID, handle})
		}
	}

	for i := range readers {
		p.sys.settle()
		if size, free, usageErr := p.sys.usage(); usageErr != nil || free >= headroom(size)/2 {
			return revoked, true, errors.Join(err, usageErr)
		}
		if i == 0 {
			p.sortReaders(all, readers)
		}

		r := readers[i]
		done, revokeErr := revokeMount(p.mountDir(r.id + "@" + r.handle))
		err = errors.Join(err, revokeErr)
		if done {
			revoked = append(revoked, Reclaimed{r.id, Snapshot{Name: "mounted for " + r.handle}})
		}
	}
	return revoked, false, err
}

// sortReaders puts those first that hold the most blocks which their volume has overwritten. For a mount from before
// the agent's start, it assumes all of them.
func (p *Pool) sortReaders(all []Volume, readers []reader) {
	held := map[reader]int64{}
	for _, r := range readers {
		v := all[slices.IndexFunc(all, func(v Volume) bool { return v.ID == r.id })]
		held[r] = v.Used
		if blocks, known := p.readerBlocks.Load(r); known {
			current := p.extentsOf(currentImage(filepath.Join(p.root, v.ID), v))
			held[r] = blocks.(blockSet).with(current).size() - blockSet{}.with(current).size()
		}
	}
	slices.SortStableFunc(readers, func(a, b reader) int { return cmp.Compare(held[b], held[a]) })
}

// revokeMount makes all reads of a mounted snapshot fail, and discards its blocks. It returns false if that has
// happened before, or if no snapshot is mounted at dir.
func revokeMount(dir string) (bool, error) {
	root, err := os.Open(dir) // keeps the loop device from being reused
	if err != nil {
		return false, nil
	}
	defer root.Close() // read-only

	var st unix.Statx_t
	err = unix.Statx(int(root.Fd()), "", unix.AT_EMPTY_PATH, 0, &st)
	if err != nil || st.Attributes&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		return false, nil
	}
	name, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", st.Dev_major, st.Dev_minor))
	if err != nil {
		return false, err
	}
	dev, err := openLoop(filepath.Base(name), os.O_RDONLY)
	if err != nil {
		return false, err
	}
	defer dev.Close() // read-only

	status, err := unix.IoctlLoopGetStatus64(int(dev.Fd()))
	if err != nil || status.Sizelimit != 0 {
		return false, err
	}
	if err := unix.IoctlSetPointerInt(int(root.Fd()), ext4Shutdown, ext4NoLogFlush); err != nil {
		return false, fmt.Errorf("shut down %s: %w", dir, err)
	}

	err = discardDevice(dev.Name())
	status.Sizelimit = blockSize // a directory must not read as empty
	return true, errors.Join(err, unix.IoctlLoopSetStatus64(int(dev.Fd()), status))
}

func discardDevice(path string) error {
	dev, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer dev.Close() // nothing is buffered

	size, err := dev.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	return discard(dev, 0, size)
}

// discard frees a range of a mounted device, except around the few blocks that its file system keeps in memory.
func discard(dev *os.File, start, length int64) error {
	arg := [2]int64{start, length}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, dev.Fd(), unix.BLKDISCARD, uintptr(unsafe.Pointer(&arg)))
	switch {
	case errno == unix.EBUSY && length > 1<<20:
		half := length / 2 / blockSize * blockSize
		return errors.Join(discard(dev, start, half), discard(dev, start+half, length-half))
	case errno != 0 && errno != unix.EBUSY:
		return fmt.Errorf("discard the blocks of %s: %w", dev.Name(), errno)
	}
	return nil
}

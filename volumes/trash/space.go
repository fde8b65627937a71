package trash

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// Bins are the bins of a node. Elements may be nil.
type Bins []*Bin

// On returns the bins that have entries on the file system of a path.
func (all Bins) On(path string) Bins {
	all = slices.DeleteFunc(slices.Clone(all), func(b *Bin) bool { return len(b.Entries()) == 0 })
	if len(all) == 0 {
		return nil
	}

	device, err := deviceOf(path)
	return slices.DeleteFunc(all, func(b *Bin) bool { return err != nil || b.device.Load() != device })
}

// Bytes returns the disk space of all entries.
func (all Bins) Bytes() (sum int64) {
	for _, b := range all {
		for _, e := range b.Entries() {
			sum += e.Bytes
		}
	}
	return sum
}

// RemoveWhile removes entries, oldest first, for as long as their space is needed.
func (all Bins) RemoveWhile(needed func() bool) error {
	for {
		var from *Bin
		var oldest Entry
		for _, b := range all {
			entries := b.Entries()
			if len(entries) > 0 && (from == nil || entries[0].Remaining() < oldest.Remaining()) {
				from, oldest = b, entries[0]
			}
		}
		if from == nil || !needed() {
			return nil
		}

		if err := from.remove(oldest.ID); err != nil {
			return fmt.Errorf("remove the deleted volume %s: %w", oldest.ID, err)
		}
	}
}

// MakeRoom removes entries until the file system of a path has some bytes to spare, or no entries.
func (all Bins) MakeRoom(path string, bytes int64) error {
	return all.On(path).RemoveWhile(func() bool { return IsShort(path, bytes) })
}

// MakeRoom removes entries while the bin's file system is short of space.
func (b *Bin) MakeRoom() error { return Bins{b}.MakeRoom(b.dir, 0) }

// IsShort reports whether the file system of a path would be short of space with some more bytes. The margin lets a
// fast writer continue while entries are being removed.
func IsShort(path string, bytes int64) bool {
	var st unix.Statfs_t
	if unix.Statfs(path, &st) != nil { // data is not removed on a guess
		return false
	}

	total, free := int64(st.Blocks-st.Bfree+st.Bavail)*st.Bsize, int64(st.Bavail)*st.Bsize
	return free-bytes < min(total/10, 5<<30) || st.Ffree < st.Files/20
}

func deviceOf(path string) (uint64, error) {
	var st unix.Stat_t
	err := unix.Stat(path, &st)
	return st.Dev, err
}

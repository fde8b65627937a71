package pool

import (
	"context"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// cloneBatch is the number of extents that one call clones. An extent takes about 20 µs.
	cloneBatch = 1024
	// maxClonePasses limits the attempts to catch up with a writer.
	maxClonePasses = 5
)

// clone keeps the time for which writes to src are blocked short, although cloning a fragmented image takes seconds.
// It first clones batches of extents, between which writes continue. The final, atomic clone of the whole image then
// skips the extents that are already shared, which is more than twenty times as fast.
func (k *kernel) clone(ctx context.Context, dst, src *os.File) error {
	info, err := src.Stat()
	if err != nil {
		return err
	}
	if err := dst.Truncate(info.Size()); err != nil {
		return err
	}
	for range maxClonePasses {
		batches, err := k.unsharedBatches(dst, src, info.Size())
		if err != nil {
			return err
		}
		if len(batches) <= 1 {
			break
		}
		for _, b := range batches {
			if err := ctx.Err(); err != nil {
				return err
			}
			err := unix.IoctlFileCloneRange(int(dst.Fd()), &unix.FileCloneRange{
				Src_fd: int64(src.Fd()), Src_offset: uint64(b.start), Src_length: uint64(b.end - b.start),
				Dest_offset: uint64(b.start),
			})
			if err != nil {
				return err
			}
		}
	}
	return unix.IoctlFileClone(int(dst.Fd()), int(src.Fd()))
}

// unsharedBatches divides the ranges in which dst differs from src into spans of about cloneBatch extents.
func (k *kernel) unsharedBatches(dst, src *os.File, size int64) ([]span, error) {
	have, err := k.extents(dst)
	if err != nil {
		return nil, err
	}
	want, err := k.extents(src)
	if err != nil {
		return nil, err
	}
	var batches []span
	n := cloneBatch
	for _, c := range diffExtents(have, want, size) {
		for pos := c.start; pos < c.end; n++ {
			if n == cloneBatch {
				batches, n = append(batches, span{start: pos}), 0
			}
			pos = min(extentAt(&have, pos, size).end, extentAt(&want, pos, size).end, c.end)
			batches[len(batches)-1].end = pos
		}
	}
	return batches, nil
}

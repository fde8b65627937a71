package pool

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
)

// replayGrowth completes the growth of a pool's file system that is only in its log, after a power failure.
//
// Before Linux 6.12, XFS replays such a log with the geometry that it has read beforehand. It then takes the added
// blocks for corruption, and either fails to mount or shuts down later. The replay does write the new superblock, so a
// further mount is correct, or gets as far as the next growth. The mounts here end with the process, so that no agent
// finds one with a stale geometry.
func replayGrowth(ctx context.Context, image string) error {
	return untilSizeSettles(ctx, image, func() error {
		root, err := mountDetached(ctx, image, "xfs", 0, "nouuid")
		if err != nil {
			return err
		}
		return root.Close()
	})
}

// untilSizeSettles calls replay until the file system fills its image, or a call has not changed its size.
func untilSizeSettles(ctx context.Context, image string, replay func() error) error {
	info, err := os.Stat(image)
	if err != nil {
		return err
	}

	size, err := xfsSize(image)
	for err == nil && size < info.Size() {
		before, replayErr := size, replay()
		if size, err = xfsSize(image); err != nil || size <= before {
			return errors.Join(replayErr, err)
		}
		err = awaitDetached(ctx, image)
	}
	return err
}

// xfsSize reads the size of a file system from the superblock in its image.
func xfsSize(image string) (int64, error) {
	f, err := os.Open(image)
	if err != nil {
		return 0, err
	}
	defer f.Close() // read-only

	const dataBlocks = 8 // the offset of sb_dblocks
	var field [8]byte
	if _, err := f.ReadAt(field[:], dataBlocks); err != nil {
		return 0, fmt.Errorf("read the superblock of %s: %w", image, err)
	}
	return int64(binary.BigEndian.Uint64(field[:])) * blockSize, nil
}

package docker

import (
	"context"
	"io"
	"io/fs"
	"syscall"

	"github.com/drover-io/drover/volumes"
)

const canExport = true

func export(ctx context.Context, dir string, w io.Writer) error { return volumes.Export(ctx, dir, w) }

// usedBytes returns the disk space of a file, or 0 if another of its names is in seen.
func usedBytes(info fs.FileInfo, seen map[[2]uint64]bool) int64 {
	const blockBytes = 512
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return info.Size()
	}

	id := [2]uint64{st.Dev, st.Ino}
	if seen[id] {
		return 0
	}
	if st.Nlink > 1 && !info.IsDir() {
		seen[id] = true
	}
	return st.Blocks * blockBytes
}

package images

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/opencontainers/go-digest"
)

// MeasureLayer returns the usage of an unpacked layer, as containerd counts it, and the last change of its files.
func MeasureLayer(ctx context.Context, dir string) (usage snapshots.Usage, changed time.Time, err error) {
	seen := map[uint64]bool{}
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}

		st := info.Sys().(*syscall.Stat_t)
		if !seen[st.Ino] {
			seen[st.Ino] = true
			usage.Add(snapshots.Usage{Inodes: 1, Size: st.Blocks * 512})
		}
		if at := time.Unix(st.Ctim.Unix()); info.Mode().IsRegular() && at.After(changed) {
			changed = at
		}
		return ctx.Err()
	})
	return usage, changed, err
}

// RepairLayer moves the files of a freshly unpacked layer to dir where they are missing or different there, and returns
// their number. The snapshot itself cannot be replaced while other images or containers are based on it. Parents are
// repaired first, so no path leads through a symbolic link.
func RepairLayer(ctx context.Context, dir, fresh string) (repaired int, err error) {
	err = filepath.Walk(fresh, func(path string, want fs.FileInfo, err error) error {
		if err != nil || path == fresh {
			return err
		}

		target := filepath.Join(dir, strings.TrimPrefix(path, fresh))
		if sameFile(target, path, want) {
			return ctx.Err()
		}

		repaired++
		if os.Rename(path, target) != nil { // only one of them is a directory
			err = errors.Join(os.RemoveAll(target), os.Rename(path, target))
		}
		if err == nil && want.IsDir() {
			return filepath.SkipDir
		}
		return err
	})
	return repaired, err
}

// sameFile reports whether target is readable and equal to the file at path, which want describes.
func sameFile(target, path string, want fs.FileInfo) bool {
	got, err := os.Lstat(target)
	switch {
	case err != nil:
		return false
	case got.IsDir() && want.IsDir():
		return true
	case got.Mode() != want.Mode() || got.Size() != want.Size():
		return false
	case !want.Mode().IsRegular():
		return true
	}
	return fileDigest(target) == fileDigest(path)
}

// fileDigest returns "" for a file that cannot be read.
func fileDigest(path string) digest.Digest {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()

	id, _ := digest.FromReader(f)
	return id
}

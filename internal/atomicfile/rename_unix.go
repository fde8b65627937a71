//go:build unix

package atomicfile

import (
	"errors"
	"os"
)

// SyncDir flushes a directory to disk, which makes earlier renames and deletions in it durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

func rename(from, to string) error { return os.Rename(from, to) }

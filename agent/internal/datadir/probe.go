package datadir

import (
	"errors"
	"os"
	"path/filepath"
)

// Probe writes and syncs a temporary file in dir. It blocks for as long as the disk does.
func Probe(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, ".probe"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}

	removeErr := os.Remove(f.Name()) // first, so that a crash during the sync leaves nothing
	if _, err = f.Write(make([]byte, 4096)); err == nil {
		err = f.Sync()
	}
	return errors.Join(removeErr, err, f.Close())
}

package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Options control how a file is written.
type Options struct {
	// Perm is the mode of the file, regardless of the umask. Zero means 0o600.
	Perm fs.FileMode
	// Sync flushes the file and its directory to disk, so that the new content survives a power failure.
	Sync bool
	// Concurrent gives the temporary file a unique name, which is required if several writers may replace the same
	// file. Otherwise the name is path+".tmp", so the next write reuses a temporary file that a crash left behind.
	Concurrent bool
}

// Write replaces the file at path with data.
func Write(path string, data []byte, opts Options) error {
	return WriteFunc(path, opts, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// WriteFunc replaces the file at path with the output of write. If write fails, the file is unchanged.
func WriteFunc(path string, opts Options, write func(io.Writer) error) error {
	temp, err := createTemp(path, opts)
	if err != nil {
		return err
	}
	err = write(temp)
	if err == nil && opts.Perm != 0 {
		err = temp.Chmod(opts.Perm)
	}
	if err == nil && opts.Sync {
		err = temp.Sync()
	}
	err = errors.Join(err, temp.Close())
	if err == nil {
		err = rename(temp.Name(), path)
	}
	if err != nil {
		_ = os.Remove(temp.Name()) // best effort: err is the error to report
		return err
	}
	if opts.Sync {
		return SyncDir(filepath.Dir(path))
	}
	return nil
}

func createTemp(path string, opts Options) (*os.File, error) {
	if opts.Concurrent {
		return os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	}
	return os.OpenFile(path+".tmp", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
}

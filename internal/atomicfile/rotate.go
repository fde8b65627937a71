package atomicfile

import (
	"errors"
	"io"
	"os"
)

// RotateLog empties a log that exceeds limit bytes, and keeps its last limit bytes in path+".1". The writer keeps its
// descriptor, which must be in append mode. Lines that it writes during the copy are lost.
func RotateLog(path string, limit int64) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil || info.Size() <= limit {
		return err
	}

	err = WriteFunc(path+".1", Options{}, func(w io.Writer) error {
		_, err := io.Copy(w, io.NewSectionReader(f, info.Size()-limit, limit))
		return err
	})
	return errors.Join(err, os.Truncate(path, 0)) // also if the disk has no space for the copy
}

package restic

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/errs"
)

const (
	blockSize = 4 << 10
	// capabilityAttr is an extended attribute that the kernel removes when a file is written.
	capabilityAttr = "security.capability"
)

// DenseSize returns the size of a snapshot's files with their holes filled. Hard links count once.
func (r *Repository) DenseSize(ctx context.Context, snapshot string) (int64, error) {
	if err := r.checkSnapshot(ctx, snapshot); err != nil {
		return 0, err
	}

	var out bytes.Buffer
	if err := r.run(ctx, command{args: []string{"stats", "--no-lock", "--json", snapshot}, stdout: &out}); err != nil {
		return 0, err
	}
	var stats struct {
		Size int64 `json:"total_size"`
	}
	if err := json.Unmarshal(out.Bytes(), &stats); err != nil {
		return 0, fmt.Errorf("restic stats: %w", err)
	}
	return stats.Size, nil
}

// RestoreSparse is like Restore, but allocates no block of zeros. restic 0.14 fills all holes, and later versions fill
// the short ones. So restic creates the files, links and attributes without any data, which is then taken from an
// archive. That downloads the data twice. dir must be empty.
func (r *Repository) RestoreSparse(ctx context.Context, snapshot, dir string) error {
	if err := r.checkSnapshot(ctx, snapshot); err != nil {
		return err
	}
	args := []string{"restore", "--no-lock", "--no-cache", "--target=" + dir, snapshot}
	if err := r.run(ctx, command{args: args, noData: true}); err != nil {
		return err
	}

	archive, w := io.Pipe()
	dumped := make(chan error)
	go func() { // ends when restic exits or the pipe is closed
		err := r.Dump(ctx, snapshot, "/", w)
		w.CloseWithError(err)
		dumped <- err
	}()

	err := fillFiles(dir, archive)
	archive.CloseWithError(err)
	if errors.Is(err, unix.ENOSPC) {
		err = ErrNoSpace
	}
	return errs.First(err, <-dumped)
}

// fillFiles writes the data in a tar archive to the empty files of the same names.
func fillFiles(dir string, archive io.Reader) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() // read-only

	buf := make([]byte, 256*blockSize)
	for files := tar.NewReader(archive); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, archive)
			return err
		}
		if err == nil && h.Typeflag == tar.TypeReg && h.Size > 0 {
			err = fillFile(root, h, files, buf)
		}
		if err != nil {
			return err
		}
	}
}

func fillFile(root *os.Root, h *tar.Header, data io.Reader, buf []byte) (err error) {
	name := strings.TrimPrefix(h.Name, "/")
	before, err := root.Lstat(name)
	switch {
	case err != nil:
		return err
	case !before.Mode().IsRegular():
		return fmt.Errorf("%w: %.200q is not a regular file", ErrDamaged, name)
	case before.Size() == h.Size: // it was filled through another hard link
		return nil
	}

	if err := root.Chmod(name, before.Mode()|0o200); err != nil {
		return err
	}
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	defer func() { err = errs.First(err, f.Close()) }()

	for offset := int64(0); offset < h.Size; offset += int64(len(buf)) {
		part := buf[:min(int64(len(buf)), h.Size-offset)]
		if _, err := io.ReadFull(data, part); err != nil {
			return err
		}
		if err := writeSparse(f, part, offset); err != nil {
			return err
		}
	}

	err = errs.First(f.Truncate(h.Size), f.Chmod(before.Mode()), root.Chtimes(name, time.Time{}, before.ModTime()))
	if value, has := h.PAXRecords["SCHILY.xattr."+capabilityAttr]; has && err == nil {
		err = unix.Fsetxattr(int(f.Fd()), capabilityAttr, []byte(value), 0)
	}
	return err
}

// writeSparse writes the blocks of data that are not all zeros.
func writeSparse(f *os.File, data []byte, offset int64) error {
	var zeros [blockSize]byte
	start := 0 // of the blocks that are yet to be written
	for i := 0; i < len(data); i += blockSize {
		block := data[i:min(i+blockSize, len(data))]
		if !bytes.Equal(block, zeros[:len(block)]) {
			continue
		}

		if _, err := f.WriteAt(data[start:i], offset+int64(start)); err != nil {
			return err
		}
		start = i + len(block)
	}

	_, err := f.WriteAt(data[start:], offset+int64(start))
	return err
}

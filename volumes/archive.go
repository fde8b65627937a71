package volumes

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/archive"
)

// Limits on the archives that users import.
const (
	maxPathBytes = 4096
	maxHoleBytes = 4 << 40 // zeros cost no space, but they have to be read
	checkBytes   = 4 << 20 // between two checks of the free space
	entryBytes   = 256     // the least space that an entry takes
)

// Errors of Import.
var (
	// ErrArchive indicates that the archive is damaged, incomplete or not acceptable.
	ErrArchive = errors.New("invalid archive")
	// ErrTooLarge indicates that the archive's contents do not fit.
	ErrTooLarge = errors.New("the archive does not fit")
)

// Export writes a directory to w as an uncompressed tar archive that standard tools can read. It preserves what Send
// does, and the holes of sparse files, but omits devices. After an error the archive has no trailer.
func Export(ctx context.Context, dir string, w io.Writer) error {
	notDevice := func(_ string, d fs.DirEntry) bool { return d.Type()&fs.ModeDevice == 0 }
	buffered := bufio.NewWriterSize(w, 256<<10)
	if err := (&sender{keep: notDevice, sparse: true}).send(ctx, dir, buffered); err != nil {
		return err
	}
	return buffered.Flush()
}

// Contents counts what an archive contained.
type Contents struct {
	Entries int64
	Bytes   int64 // of data, not counting holes
}

// Limits bounds the space that an import takes.
type Limits struct {
	Bytes int64 // of the archive's contents, not counting holes
	// Free returns the space that may still be used on the disk. It is called regularly, and is optional.
	Free func() (int64, error)
}

// Import extracts an untrusted tar archive into an empty directory and syncs it. The archive may be compressed with
// gzip or zstd. It must be complete, and must have neither devices nor
// paths that leave the directory. After an error the directory may be partly filled.
func Import(ctx context.Context, dir string, r io.Reader, space Limits) (Contents, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return Contents{}, err
	}
	defer root.Close()
	plain, err := archive.Detect(ctx, r)
	if err != nil {
		return Contents{}, fmt.Errorf("%w: %w", ErrArchive, err)
	}
	defer plain.Close() // read-only
	limits := &importLimits{maxBytes: space.Bytes, free: space.Free}
	in := &receiver{root: root, limits: limits, progress: func(int64, int64) {}, canceled: ctx.Err}
	err = in.extractAll(plain)
	if err == nil {
		err = syncFS(dir)
	}
	return limits.Contents, importError(ctx, err)
}

// importError classifies an error of Import. Errors that are the node's fault stay as they are.
func importError(ctx context.Context, err error) error {
	switch {
	case err == nil, ctx.Err() != nil, errors.Is(err, ErrTooLarge), errors.Is(err, unix.EIO),
		errors.Is(err, unix.EROFS):
		return err
	case errors.Is(err, unix.ENOSPC):
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: it is truncated, or not a tar archive", ErrArchive)
	}
	return fmt.Errorf("%w: %w", ErrArchive, err)
}

// importLimits checks and counts the entries of an untrusted archive.
type importLimits struct {
	Contents
	maxBytes  int64
	free      func() (int64, error)
	nextCheck int64 // free is called when this much has been counted
	size      int64
	deferred  int64 // space that the lists of deferred entries take
}

func (l *importLimits) checkEntry(h *tar.Header) error {
	l.Entries++
	l.size += min(h.Size, math.MaxInt64/2)
	switch {
	case max(len(h.Name), len(h.Linkname)) > maxPathBytes:
		return fmt.Errorf("the path is longer than %d bytes", maxPathBytes)
	case !filepath.IsLocal(h.Name), h.Typeflag == tar.TypeLink && !filepath.IsLocal(h.Linkname):
		return errors.New("the path is outside the volume; create the archive with `tar -C DIRECTORY .`")
	case h.Typeflag == tar.TypeChar, h.Typeflag == tar.TypeBlock:
		return errors.New("devices are not allowed")
	case min(h.Uid, h.Gid) < 0 || int64(max(h.Uid, h.Gid)) >= math.MaxUint32:
		return fmt.Errorf("the owner %d:%d is out of range", h.Uid, h.Gid)
	case l.size-maxHoleBytes > l.maxBytes:
		return ErrTooLarge
	}
	return l.add(0)
}

// add counts n bytes that are about to be written.
func (l *importLimits) add(n int) error {
	l.Bytes += int64(n)
	used := l.Bytes + max(l.Entries*entryBytes, l.deferred)
	if used > l.maxBytes {
		return fmt.Errorf("%w in %d MiB", ErrTooLarge, l.maxBytes>>20)
	}
	if l.free == nil || used < l.nextCheck {
		return nil
	}
	l.nextCheck = used + checkBytes
	free, err := l.free()
	if err == nil && free < checkBytes {
		return fmt.Errorf("%w in the free space of the node", ErrTooLarge)
	}
	return err
}

// CopyVerified copies a directory into an empty one, preserving what Send does. It then reads both back and returns an
// error unless their data and metadata are equal.
func CopyVerified(ctx context.Context, from, to string) error {
	root, err := os.OpenRoot(to)
	if err != nil {
		return err
	}
	defer root.Close()
	r, w := io.Pipe()
	var g errgroup.Group
	g.Go(func() error { return w.CloseWithError((&sender{sparse: true}).send(ctx, from, w)) })
	in := &receiver{root: root, progress: func(int64, int64) {}, canceled: ctx.Err}
	err = in.extractAll(r)
	if err := errors.Join(err, r.Close(), g.Wait()); err != nil {
		return err
	}
	if err := syncFS(to); err != nil {
		return err
	}
	want, got := sha256.New(), sha256.New()
	if err := (&sender{}).send(ctx, from, want); err != nil {
		return err
	}
	if err := (&sender{fromDisk: true}).send(ctx, to, got); err != nil {
		return err
	}
	if !bytes.Equal(want.Sum(nil), got.Sum(nil)) {
		return errors.New("the copy differs from the original, which may have changed meanwhile")
	}
	return nil
}

// syncFS writes the file system that contains dir to disk.
func syncFS(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("sync: %w", err)
	}
	return nil
}

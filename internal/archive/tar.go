package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// maxPadding limits the zeros after the end of an archive.
const maxPadding = 16 << 20

// The headers of an archive may have entryHeaderBytes per entry, and extraHeaderBytes in addition.
// Parsing allocates several times their size, and no limit on files counts them.
const (
	entryHeaderBytes = 128 << 10
	extraHeaderBytes = 64 << 20
)

// ErrLimit indicates that an archive exceeds its Limits.
var ErrLimit = errors.New("limit exceeded")

// Limits bounds an archive. A zero field means no limit.
type Limits struct {
	Entries int   // including directories and links
	Bytes   int64 // of the uncompressed archive
}

// Reader is a tar reader that verifies the end of the archive.
type Reader struct {
	tar        *tar.Reader
	in         *tarInput
	entries    int
	maxEntries int
}

// NewReader returns a Reader of an uncompressed stream, such as the result of Decompress. It reads r to its end.
func NewReader(r io.Reader, limits Limits) *Reader {
	in := &tarInput{r: r, maxBytes: limits.Bytes}
	return &Reader{tar: tar.NewReader(readerFunc(in.readBeforeTrailer)), in: in, maxEntries: limits.Entries}
}

// Next advances to the next entry. It returns io.EOF at the end of an intact archive, and an error that wraps
// io.ErrUnexpectedEOF at the end of a truncated one.
func (r *Reader) Next() (*tar.Header, error) {
	h, err := r.tar.Next()
	if errors.Is(err, io.EOF) {
		return nil, skipPadding(r.in)
	}
	if err != nil {
		return nil, err
	}

	const maxSize = 1 << 61 // prevents overflow
	r.in.declared = min(r.in.declared+entryHeaderBytes+min(max(h.Size, 0), maxSize), maxSize)
	r.entries++
	if r.maxEntries > 0 && r.entries > r.maxEntries {
		return nil, fmt.Errorf("%w: the archive has more than %d files", ErrLimit, r.maxEntries)
	}
	if limit := r.in.maxBytes; limit > 0 && h.Size > limit {
		return nil, fmt.Errorf("%w: the file %.200q has more than %d bytes", ErrLimit, h.Name, limit)
	}
	return h, nil
}

// Read reads the content of the current entry.
func (r *Reader) Read(p []byte) (int, error) { return r.tar.Read(p) }

// DirMode returns the permissions for an extracted directory. The owner always gets full access, which is needed to
// fill, move and remove the directory.
func DirMode(archived fs.FileMode) fs.FileMode {
	perm := archived.Perm()
	switch {
	case perm == 0: // not recorded
		return 0o755
	case perm&0o111 == 0: // some libraries give directories the default mode of files
		perm |= (perm & 0o444) >> 2
	}
	return perm | 0o700
}

// tarInput limits the size of a stream. It repeats its first error, which io.ReadFull drops if it comes with data.
type tarInput struct {
	r               io.Reader
	bytes, maxBytes int64
	declared        int64 // bytes that the entries so far account for
	err             error
}

// Read implements io.Reader.
func (in *tarInput) Read(p []byte) (n int, err error) {
	if in.err != nil {
		return 0, in.err
	}

	n, in.err = in.r.Read(p)
	in.bytes += int64(n)
	if in.maxBytes > 0 && in.bytes > in.maxBytes {
		in.err = fmt.Errorf("%w: the archive unpacks to more than %g GiB", ErrLimit, float64(in.maxBytes)/(1<<30))
	}
	if in.bytes > in.declared+extraHeaderBytes {
		in.err = fmt.Errorf("%w: the archive has more than %d KiB of headers per file", ErrLimit, entryHeaderBytes>>10)
	}
	return n, in.err
}

// readBeforeTrailer is like Read, but the end of the stream is an error.
func (in *tarInput) readBeforeTrailer(p []byte) (int, error) {
	n, err := in.Read(p)
	switch {
	case !errors.Is(err, io.EOF):
		return n, err
	case n > 0:
		return n, nil
	}
	return 0, io.ErrUnexpectedEOF
}

// skipPadding reads the rest of r, and returns io.EOF if it consists of zeros.
func skipPadding(r io.Reader) error {
	buf := make([]byte, 32<<10)
	for total := 0; ; {
		n, err := r.Read(buf)
		total += n
		if total > maxPadding || len(bytes.Trim(buf[:n], "\x00")) > 0 {
			return errors.New("data follows the end of the archive")
		}
		if err != nil {
			return err
		}
	}
}

type readerFunc func([]byte) (int, error)

// Read implements io.Reader.
func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

package archive

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"

	"github.com/drover-io/drover/internal/capped"
)

const (
	bufferSize = 256 << 10
	maxWindow  = 128 << 20 // of a zstd frame in Detect

	gzipMagic = "\x1f\x8b"
	zstdMagic = "\x28\xb5\x2f\xfd"
	// errAfterBzip2 is returned if a verified bzip2 stream is followed by anything but another stream.
	errAfterBzip2 = bzip2.StructuralError("bad magic value in continuation file")
)

// Detect returns the content of r, which is either uncompressed or compressed with gzip or zstd. Until it is closed, it
// holds memory from the context's budget. Detect and Read return ErrBusy if none becomes available.
func Detect(ctx context.Context, r io.Reader) (io.ReadCloser, error) {
	claim := newClaim(ctx)
	reserve := func(window int, wait time.Duration) error {
		if err := claim.Grow(ctx, readerMemory+window, wait); err != nil {
			return fmt.Errorf("%w: %w", ErrBusy, err)
		}
		if window > maxWindow/8 { // the window of the previous archive may not be collected yet
			capped.MakeRoom(window)
		}
		return nil
	}
	if err := reserve(0, memoryWait); err != nil {
		return nil, err
	}

	plain, err := detect(r, reserve)
	if err != nil {
		claim.Release()
		return nil, err
	}
	return &claimed{plain, claim}, nil
}

func detect(r io.Reader, reserve reserveFunc) (io.ReadCloser, error) {
	in := bufio.NewReaderSize(r, bufferSize)
	magic, err := in.Peek(4)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}

	skippableFrame := len(magic) == 4 && magic[0]&0xf0 == 0x50 && string(magic[1:]) == "\x2a\x4d\x18" // as from pzstd
	switch {
	case bytes.HasPrefix(magic, []byte(gzipMagic)):
		return newGzip(in)
	case string(magic) == zstdMagic || skippableFrame:
		return newZstd(&zstdFrames{in: in, reserve: reserve}, zstd.WithDecoderMaxWindow(maxWindow+maxWindow/4))
	}
	return io.NopCloser(in), nil
}

// Decompress returns the content of r, whose format is "gz", "bz2", "xz", "zst", or "" for none. It accepts
// concatenated streams, and the zeros that bsdtar appends when it writes to a pipe. The input determines how much
// memory this takes.
func Decompress(r io.Reader, format string) (io.ReadCloser, error) {
	in := bufio.NewReaderSize(r, bufferSize)
	if _, err := in.Peek(1); errors.Is(err, io.EOF) {
		return nil, io.ErrUnexpectedEOF
	} else if err != nil {
		return nil, err
	}

	switch format {
	case "":
		return io.NopCloser(in), nil
	case "gz":
		return newGzip(in)
	case "bz2":
		return &padded{ReadCloser: io.NopCloser(bzip2.NewReader(in)), in: in, noStream: errAfterBzip2}, nil
	case "xz":
		return newXZ(in)
	case "zst":
		return newZstd(in, zstd.WithDecoderLowmem(false)) // see growHistory
	}
	return nil, fmt.Errorf("unsupported compression %q", format)
}

// newGzip reads one stream at a time, because gzip.Reader takes short padding for a truncated header.
func newGzip(in *bufio.Reader) (io.ReadCloser, error) {
	z, err := gzip.NewReader(in)
	if err != nil {
		return nil, err
	}

	return io.NopCloser(readerFunc(func(p []byte) (int, error) {
		z.Multistream(false)
		n, err := z.Read(p)
		if !errors.Is(err, io.EOF) {
			return n, err
		}

		next, err := in.Peek(1)
		switch {
		case err != nil:
			return n, err
		case next[0] == gzipMagic[0]:
			return n, z.Reset(in)
		}
		return n, skipPadding(in)
	})), nil
}

// newXZ detects truncation at a block header, which xz.Reader takes for the end of a stream. The reader then looks for
// another stream, so it reaches the end of a truncated input twice, and that of a complete input once.
func newXZ(in io.Reader) (io.ReadCloser, error) {
	ends := 0
	x, err := xz.NewReader(readerFunc(func(p []byte) (int, error) {
		n, err := in.Read(p)
		if n == 0 && errors.Is(err, io.EOF) {
			ends++
		}
		if ends > 1 {
			return 0, io.ErrUnexpectedEOF
		}
		return n, err
	}))
	if err != nil {
		return nil, err
	}
	return io.NopCloser(x), nil
}

func newZstd(in io.Reader, opts ...zstd.DOption) (io.ReadCloser, error) {
	z, err := zstd.NewReader(in, append(opts, zstd.WithDecoderConcurrency(1))...)
	if err != nil {
		return nil, err
	}
	return &padded{ReadCloser: z.IOReadCloser(), in: in, noStream: zstd.ErrMagicMismatch}, nil
}

// padded is a decompressor that accepts zeros after the last stream.
type padded struct {
	io.ReadCloser
	in       io.Reader
	noStream error // the decompressor's error for input that does not start a stream
	started  bool
}

// Read implements io.Reader.
func (d *padded) Read(p []byte) (int, error) {
	n, err := d.ReadCloser.Read(p)
	d.started = d.started || n > 0
	if d.started && errors.Is(err, d.noStream) {
		err = skipPadding(d.in)
	}
	return n, err
}

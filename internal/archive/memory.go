package archive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/bits"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/drover-io/drover/internal/limit"
)

const (
	// maxMemory is the budget of an agent: one archive with the largest window, and a few ordinary ones.
	maxMemory = 192 << 20
	// readerMemory is what an archive takes without a window: buffers, one header, and what the caller keeps.
	readerMemory = 6 << 20
	// memoryWait is how long an archive waits for others to finish.
	memoryWait = time.Minute
)

// ErrBusy indicates that other archives use the memory that an archive needs.
var ErrBusy = errors.New("other imports are using the memory that this archive needs")

type claimKey struct{}

// WithBudget returns a context in which all readers from Detect share one memory budget.
func WithBudget(ctx context.Context) context.Context {
	return context.WithValue(ctx, claimKey{}, limit.Claim{Pool: &limit.Pool{Size: maxMemory}})
}

// WithOwner returns a context in which those readers count against the share of owner.
func WithOwner(ctx context.Context, owner string) context.Context {
	claim := newClaim(ctx)
	claim.Group = owner
	return context.WithValue(ctx, claimKey{}, *claim)
}

// newClaim returns an empty claim on the context's budget, or else on a new one.
func newClaim(ctx context.Context) *limit.Claim {
	claim, shared := ctx.Value(claimKey{}).(limit.Claim)
	if !shared {
		claim.Pool = &limit.Pool{Size: maxMemory}
	}
	return &claim
}

// claimed is a reader that holds memory until it is closed.
type claimed struct {
	io.ReadCloser
	claim *limit.Claim
}

// Close implements io.Closer. It drops the decoder, which keeps its window, before the next archive gets that memory.
func (c *claimed) Close() error {
	err := c.ReadCloser.Close()
	c.ReadCloser = io.NopCloser(readerFunc(func([]byte) (int, error) { return 0, fs.ErrClosed }))
	c.claim.Release()
	return err
}

// reserveFunc raises the memory of an archive by the size of a window, waiting at most the given time.
type reserveFunc func(window int, wait time.Duration) error

// zstdFrames passes on a zstd stream, and reserves the window of each frame before the decoder allocates it. It leaves
// malformed input to the decoder. See RFC 8878, section 3.1.
type zstdFrames struct {
	in      *bufio.Reader
	reserve reserveFunc

	left              int64 // bytes before the next header
	inFrame, checksum bool

	history int    // bytes that the decoder has allocated
	prefix  []byte // an empty frame that precedes the rest of the input; see growHistory
}

// Read implements io.Reader.
func (z *zstdFrames) Read(p []byte) (n int, err error) {
	switch {
	case z.left > 0:
	case z.inFrame:
		err = z.startBlock()
	default:
		err = z.startFrame()
	}
	if err != nil {
		return 0, err
	}

	if len(z.prefix) > 0 {
		n = copy(p, z.prefix)
		z.prefix = z.prefix[n:]
		return n, nil
	}
	n, err = z.in.Read(p[:min(int64(len(p)), z.left)])
	z.left -= int64(n)
	return n, err
}

func (z *zstdFrames) startFrame() error {
	head, err := z.in.Peek(2 * zstd.HeaderMaxSize) // that constant omits the magic number
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}

	var h zstd.Header
	if h.Decode(head) != nil { // padding, or the end
		z.left = bufferSize
		return nil
	}
	z.left = int64(h.HeaderSize) + int64(h.SkippableSize)
	z.inFrame, z.checksum = !h.Skippable, h.HasCheckSum

	window := h.WindowSize
	if h.SingleSegment {
		window = h.FrameContentSize
	}
	if window > maxWindow {
		return fmt.Errorf("%w: the limit is %d MiB; compress it without --long", zstd.ErrWindowSizeExceeded,
			maxWindow>>20)
	}
	return z.growHistory(int(window))
}

// growHistory makes room for a window. The decoder would allocate 1 MiB more than the window, and then move the whole
// window for each MiB of output. But it keeps its buffer, so an empty frame with a larger window makes the moves rare.
func (z *zstdFrames) growHistory(window int) error {
	const smallWindow, minLog, oneQuarter, lastBlock = 4 << 20, 10, 2, 1

	var prefix []byte
	if window > smallWindow {
		log := bits.Len(uint(window - 1))
		window = 1<<log + 1<<log/4
		prefix = append([]byte(zstdMagic), 0, byte((log-minLog)<<3|oneQuarter), lastBlock, 0, 0)
	}
	if window <= z.history {
		return nil
	}

	wait := memoryWait
	if z.history > smallWindow { // a waiting claim counts as nothing, but the decoder would keep its buffer
		wait = 0
	}
	z.history, z.prefix = window, prefix
	return z.reserve(window, wait)
}

func (z *zstdFrames) startBlock() error {
	const headerBytes, checksumBytes, runLength = 3, 4, 1

	head, err := z.in.Peek(headerBytes)
	if err != nil {
		return err
	}
	fields := int64(head[0]) | int64(head[1])<<8 | int64(head[2])<<16
	last, kind, size := fields&1 == 1, fields>>1&3, fields>>3

	if kind == runLength {
		size = 1
	}
	if last && z.checksum {
		size += checksumBytes
	}
	z.left, z.inFrame = headerBytes+size, !last
	return nil
}

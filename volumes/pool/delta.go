package pool

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"time"
)

// deltaMagic starts a delta, which is a zstd stream of:
//
//	magic
//	header: a 32-bit length and that much JSON
//	records in ascending order: a type byte, a 64-bit offset, a 64-bit length and, for recordData, the data
//	the byte recordEnd and the SHA-256 of everything before it
//
// Numbers are big-endian. The byte recordWait may appear between records, and is not part of the checksum.
const deltaMagic = "drover-delta-1\n"

const (
	recordData = 'D'
	recordZero = 'Z'
	recordWait = 'W' // shows that the sender is still comparing blocks
	recordEnd  = 'E'

	maxHeaderLen = 8 << 20
	maxRecordLen = 1 << 20
	maxWindow    = 1 << 20 // of the compression

	minHashBlock = 64 << 10
	maxHashes    = 1 << 15
	hashLen      = 16 // a prefix of SHA-256
	maxBases     = 64
	maxUnit      = 1000 // volumes
)

// ErrCorrupt means that a delta is malformed, incomplete, or does not match its checksum.
var ErrCorrupt = errors.New("invalid delta")

// Request tells the sender of a delta what the receiver has.
type Request struct {
	// Snapshot is the ID of one of the sender's snapshots. It is empty for the volume's present state.
	Snapshot string `json:",omitempty"`
	// Bases are the IDs of the receiver's snapshots, in order of preference.
	Bases []string `json:",omitempty"`
	// HashBlock, if not zero, requests a comparison of blocks of this size instead.
	HashBlock int64 `json:",omitempty"`
	// Hashes holds the hash of each of the receiver's blocks. Further blocks are zero.
	Hashes []byte `json:",omitempty"`
}

// Validate returns an error if a request exceeds its limits.
func (r *Request) Validate() error {
	switch {
	case len(r.Bases) > maxBases:
		return fmt.Errorf("the request lists more than %d snapshots", maxBases)
	case r.HashBlock < 0 || r.HashBlock > MaxCapacity || r.HashBlock%minHashBlock != 0:
		return fmt.Errorf("invalid block size %d", r.HashBlock)
	case len(r.Hashes) > maxHashes*hashLen || len(r.Hashes)%hashLen != 0:
		return fmt.Errorf("invalid length %d of the list of hashes", len(r.Hashes))
	}
	return nil
}

// header describes a delta.
type header struct {
	ID       string // of the snapshot that results from it
	Time     time.Time
	Capacity int64
	Size     int64 // estimate of the data that follows, before compression
	// History lists the sender's snapshots that are not of kind Base, unless the request was for one of them.
	History []Snapshot `json:",omitempty"`
	// Unit has the IDs of the snapshots of one instant by volume ID, if the volume is written together with others.
	Unit map[string]string `json:",omitempty"`
	// Base is the ID of the snapshot that the records apply to. It is empty in the response to hashes. In the response
	// to a list of bases, it is empty if the sender has none of them, and there are no records.
	Base string `json:",omitempty"`
}

func isZero(b []byte) bool { return len(b) == 0 || b[0] == 0 && bytes.Equal(b[1:], b[:len(b)-1]) }

// hashBlockFor returns the block size that divides an image into at most maxHashes blocks.
func hashBlockFor(size int64) int64 { return roundUp((size+maxHashes-1)/maxHashes, minHashBlock) }

// blockHasher hashes the blocks of an image in ascending order, without reading its holes.
type blockHasher struct {
	f       *os.File
	size    int64
	extents []extent
	buf     []byte
}

func (p *Pool) newBlockHasher(f *os.File, size int64) (*blockHasher, error) {
	extents, err := p.sys.extents(f)
	return &blockHasher{f: f, size: size, extents: extents, buf: make([]byte, minHashBlock)}, err
}

// hash returns the hash of a block. It covers the position and contents of the parts that are not zero, so it depends
// on neither holes nor the image's length. A block of zeros has the zero hash.
func (h *blockHasher) hash(ctx context.Context, block span) (sum [hashLen]byte, err error) {
	digest, empty := sha256.New(), true
	for pos := block.start; pos < min(block.end, h.size); pos += minHashBlock {
		if m := extentAt(&h.extents, pos, h.size); m.hole && m.end >= pos+minHashBlock {
			pos = m.end/minHashBlock*minHashBlock - minHashBlock
			continue
		}
		n := min(minHashBlock, h.size-pos)
		if _, err := h.f.ReadAt(h.buf[:n], pos); err != nil {
			return sum, err
		}
		clear(h.buf[n:])
		if !isZero(h.buf) {
			empty = false
			_, _ = fmt.Fprintf(digest, "%d:", pos) // a hash does not fail
			digest.Write(h.buf)
		}
	}
	if !empty {
		copy(sum[:], digest.Sum(nil))
	}
	return sum, ctx.Err()
}

package pool

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"
)

// keepAliveInterval is how often a sender that has nothing to send yet writes to the stream.
const keepAliveInterval = 2 * time.Second

// SendWithUnit writes the delta that turns what req describes into the snapshot that req selects, or else into the
// named one. It writes nothing if the snapshot does not exist or req is invalid. It announces the IDs of the snapshots
// that CheckpointAll has returned, by volume ID.
func (p *Pool) SendWithUnit(ctx context.Context, id, name string, unit map[string]string, req *Request,
	w io.Writer) error {
	if err := req.Validate(); err != nil {
		return err
	}
	dir, err := p.dir(ctx, id, false)
	if err != nil {
		return err
	}
	v, err := p.Volume(ctx, id)
	if err != nil {
		return err
	}
	history := v.History()
	if req.Snapshot != "" {
		s, ok := v.byID(req.Snapshot)
		if !ok {
			return fmt.Errorf("snapshot with the ID %.140q: %w", req.Snapshot, ErrNotFound)
		}
		name = s.Name
		if s.Kind != Base {
			history = nil
		}
	}
	image, s, err := p.openSnapshot(dir, name)
	if err != nil {
		return err
	}
	defer image.Close() // read-only
	h := header{ID: s.ID, Time: s.Time, Capacity: s.Capacity, Size: s.Used, History: history, Unit: unit}
	var changes []change
	if req.HashBlock == 0 {
		if h.Base, changes, err = p.changesSince(dir, v, req.Bases, image, s); err != nil {
			return err
		}
		h.Size = dataSize(changes)
	}
	out, err := newDeltaWriter(w, image, h)
	if err != nil {
		return err
	}
	if req.HashBlock != 0 {
		err = p.sendDifferentBlocks(ctx, out, s.Capacity, req)
	} else {
		err = out.writeChanges(ctx, changes)
	}
	if err != nil {
		return err
	}
	return out.finish()
}

// changesSince compares a snapshot with the first of bases that the node has. base is "" if it has none.
func (p *Pool) changesSince(dir string, v Volume, bases []string, image *os.File, s Snapshot) (
	base string, changes []change, err error,
) {
	if slices.Contains(bases, s.ID) {
		return s.ID, nil, nil
	}
	for _, base := range bases {
		listed, ok := v.byID(base)
		if !ok {
			continue
		}
		old, opened, err := p.openSnapshot(dir, listed.Name)
		if err != nil {
			continue // it has just been deleted
		}
		changes, err = p.changes(old, image, s.Capacity)
		return opened.ID, changes, errors.Join(err, old.Close())
	}
	return "", nil, nil
}

func (p *Pool) sendDifferentBlocks(ctx context.Context, out *deltaWriter, size int64, req *Request) error {
	hasher, err := p.newBlockHasher(out.image, size)
	if err != nil {
		return err
	}
	extents, theirs := hasher.extents, req.Hashes
	for start := int64(0); start < size; start += req.HashBlock {
		var want [hashLen]byte
		theirs = theirs[copy(want[:], theirs):]
		block := span{start, min(start+req.HashBlock, size)}
		if len(theirs) == 0 && isZero(want[:]) { // the receiver has nothing from here on
			return out.writeRange(ctx, &extents, span{start, size})
		}
		sum, err := hasher.hash(ctx, block)
		switch {
		case err != nil:
		case bytes.Equal(sum[:], want[:]):
			err = out.keepAlive()
		default:
			err = out.writeRange(ctx, &extents, block)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// deltaWriter encodes a delta whose data comes from image.
type deltaWriter struct {
	image   *os.File
	stream  *zstd.Encoder
	digest  hash.Hash
	buf     []byte
	flushed time.Time
}

func newDeltaWriter(w io.Writer, image *os.File, h header) (*deltaWriter, error) {
	stream, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(maxWindow), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	d := &deltaWriter{image: image, stream: stream, digest: sha256.New(), flushed: time.Now()}
	if err := d.write(append(binary.BigEndian.AppendUint32([]byte(deltaMagic), uint32(len(text))),
		text...)); err != nil {
		return nil, err
	}
	return d, stream.Flush()
}

func (d *deltaWriter) write(b []byte) error {
	d.digest.Write(b)
	_, err := d.stream.Write(b)
	return err
}

func recordHeader(kind byte, s span) []byte {
	b := binary.BigEndian.AppendUint64([]byte{kind}, uint64(s.start))
	return binary.BigEndian.AppendUint64(b, uint64(s.end-s.start))
}

// writeRange writes all of a range of the image, whose remaining extents are given.
func (d *deltaWriter) writeRange(ctx context.Context, extents *[]extent, s span) error {
	var changes []change
	for pos := s.start; pos < s.end; {
		m := extentAt(extents, pos, s.end)
		end := min(m.end, s.end)
		if last := len(changes) - 1; last >= 0 && changes[last].hole == m.hole {
			changes[last].end = end
		} else {
			changes = append(changes, change{span{pos, end}, m.hole})
		}
		pos = end
	}
	return d.writeChanges(ctx, changes)
}

func (d *deltaWriter) writeChanges(ctx context.Context, changes []change) error {
	for _, c := range changes {
		if c.hole {
			if err := d.write(recordHeader(recordZero, c.span)); err != nil {
				return err
			}
			continue
		}
		for pos := c.start; pos < c.end; pos += maxRecordLen {
			if err := errors.Join(d.writeData(span{pos, min(pos+maxRecordLen, c.end)}), ctx.Err()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *deltaWriter) writeData(s span) error {
	d.buf = slices.Grow(d.buf[:0], int(s.end-s.start))[:s.end-s.start]
	if _, err := d.image.ReadAt(d.buf, s.start); err != nil {
		return err
	}
	if isZero(d.buf) {
		return errors.Join(d.write(recordHeader(recordZero, s)), d.keepAlive())
	}
	if err := d.write(recordHeader(recordData, s)); err != nil {
		return err
	}
	return d.write(d.buf)
}

func (d *deltaWriter) keepAlive() error {
	if time.Since(d.flushed) < keepAliveInterval {
		return nil
	}
	d.flushed = time.Now()
	if _, err := d.stream.Write([]byte{recordWait}); err != nil {
		return err
	}
	return d.stream.Flush()
}

func (d *deltaWriter) finish() error {
	if _, err := d.stream.Write(d.digest.Sum([]byte{recordEnd})); err != nil {
		return err
	}
	return d.stream.Close()
}

func dataSize(changes []change) (n int64) {
	for _, c := range changes {
		if !c.hole {
			n += c.end - c.start
		}
	}
	return n
}

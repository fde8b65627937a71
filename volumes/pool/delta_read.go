package pool

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// deltaReader decodes and validates a delta from another node.
type deltaReader struct {
	header
	stream *zstd.Decoder
	digest hash.Hash
	pos    int64 // end of the last record
	buf    []byte
}

// newDeltaReader reads the header of a delta. The caller must close the reader.
func newDeltaReader(r io.Reader) (*deltaReader, error) {
	stream, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow),
		zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, err
	}
	d := &deltaReader{stream: stream, digest: sha256.New()}
	if err := d.readHeader(); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

func (d *deltaReader) close() { d.stream.Close() }

// read returns the next n bytes, which are valid until the next call.
func (d *deltaReader) read(n int) ([]byte, error) {
	d.buf = slices.Grow(d.buf[:0], n)[:n]
	if _, err := io.ReadFull(d.stream, d.buf); errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read the delta: %w", io.ErrUnexpectedEOF)
	} else if err != nil {
		return nil, fmt.Errorf("read the delta: %w", err)
	}
	return d.buf, nil
}

func (d *deltaReader) readChecked(n int) ([]byte, error) {
	b, err := d.read(n)
	d.digest.Write(b)
	return b, err
}

func (d *deltaReader) readHeader() error {
	b, err := d.readChecked(len(deltaMagic) + 4)
	if err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(b[len(deltaMagic):])
	if !bytes.HasPrefix(b, []byte(deltaMagic)) || n > maxHeaderLen {
		return fmt.Errorf("%w: unknown format", ErrCorrupt)
	}
	if b, err = d.readChecked(int(n)); err != nil {
		return err
	}
	if err := json.Unmarshal(b, &d.header); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return d.validateHeader()
}

func (d *deltaReader) validateHeader() error {
	if err := CheckName(basePrefix + d.ID); err != nil || d.ID == "" {
		return fmt.Errorf("%w: snapshot ID %.140q", ErrCorrupt, d.ID)
	}
	if d.Capacity < MinCapacity || d.Capacity > MaxCapacity || d.Capacity%blockSize != 0 {
		return fmt.Errorf("%w: capacity %d", ErrCorrupt, d.Capacity)
	}
	for id, snapshot := range d.Unit {
		if CheckName(id) != nil || CheckName(snapshot) != nil || len(d.Unit) > maxUnit {
			return fmt.Errorf("%w: volume %.140q in the unit", ErrCorrupt, id)
		}
	}
	for _, s := range d.History {
		if CheckName(s.Name) != nil || CheckName(s.ID) != nil || s.Kind == Base {
			return fmt.Errorf("%w: snapshot %.140q in the history", ErrCorrupt, s.Name)
		}
	}
	return nil
}

// next returns the next record. data is nil for a range of zeros, and valid until the next call otherwise. At the end
// of a delta whose checksum matches, next returns io.EOF.
func (d *deltaReader) next() (s span, data []byte, err error) {
	kind := byte(recordWait)
	for kind == recordWait {
		b, err := d.read(1)
		if err != nil {
			return s, nil, err
		}
		kind = b[0]
	}
	switch kind {
	case recordEnd:
		return s, nil, d.checkEnd()
	case recordData, recordZero:
	default:
		return s, nil, fmt.Errorf("%w: record type %#x", ErrCorrupt, kind)
	}
	d.digest.Write([]byte{kind})
	b, err := d.readChecked(16)
	if err != nil {
		return s, nil, err
	}
	start, length := int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:]))
	if start < d.pos || length <= 0 || length > d.Capacity-start || kind == recordData && length > maxRecordLen {
		return s, nil, fmt.Errorf("%w: record of %d bytes at offset %d", ErrCorrupt, length, start)
	}
	d.pos = start + length
	if kind == recordData {
		data, err = d.readChecked(int(length))
	}
	return span{start, d.pos}, data, err
}

func (d *deltaReader) checkEnd() error {
	sum, err := d.read(sha256.Size)
	if err != nil {
		return err
	}
	if !bytes.Equal(sum, d.digest.Sum(nil)) {
		return fmt.Errorf("%w: the checksum does not match", ErrCorrupt)
	}
	return io.EOF
}

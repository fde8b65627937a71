package usage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"slices"
	"time"
)

// maxFrame bounds a frame that is believed to be one, in bytes.
const maxFrame = 16 << 20

var errTorn = errors.New("the frame is not whole")

// frame is the rows of the series that were there at a time.
type frame struct {
	at   time.Time // whole seconds
	rows map[string][]uint64
}

// codec turns frames into bytes and back. Both directions keep what the next frame is a difference from.
type codec struct {
	width  int // values of a row
	names  []string
	number map[string]int
	last   [][]uint64
}

func newCodec(width int) *codec { return &codec{width: width, number: map[string]int{}} }

// learn numbers a series.
func (c *codec) learn(name string) {
	c.number[name] = len(c.names)
	c.names = append(c.names, name)
	c.last = append(c.last, make([]uint64, c.width))
}

// encode makes a frame: length and checksum, then the time, the names that are new, and for each series its number as
// a step from the one before, which values changed, and by how much.
func (c *codec) encode(f frame) []byte {
	var fresh []string
	for _, name := range slices.Sorted(maps.Keys(f.rows)) {
		if _, known := c.number[name]; !known {
			fresh = append(fresh, name)
			c.learn(name)
		}
	}
	b := binary.AppendUvarint(make([]byte, 8), uint64(f.at.Unix()))
	b = binary.AppendUvarint(b, uint64(len(fresh)))
	for _, name := range fresh {
		b = binary.AppendUvarint(b, uint64(len(name)))
		b = append(b, name...)
	}
	before := -1
	for n, name := range c.names {
		row, there := f.rows[name]
		if !there {
			continue
		}
		b = binary.AppendUvarint(b, uint64(n-before))
		before = n
		changed, at := uint64(0), len(b)
		var values []byte
		for i, v := range row {
			if v != c.last[n][i] {
				changed |= 1 << i
				values = binary.AppendVarint(values, int64(v-c.last[n][i]))
			}
		}
		b = append(binary.AppendUvarint(b[:at], changed), values...)
		c.last[n] = row
	}
	binary.LittleEndian.PutUint32(b, uint32(len(b)-8))
	binary.LittleEndian.PutUint32(b[4:], crc32.ChecksumIEEE(b[8:]))
	return b
}

// decode reads the next frame. io.EOF: there is none; errTorn: what follows is none.
func (c *codec) decode(r *bytes.Reader) (f frame, err error) {
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		if errors.Is(err, io.EOF) {
			return f, io.EOF
		}
		return f, errTorn
	}
	size := int64(binary.LittleEndian.Uint32(head[:]))
	if size > maxFrame || size > int64(r.Len()) {
		return f, errTorn
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil || crc32.ChecksumIEEE(body) != binary.LittleEndian.Uint32(head[4:]) {
		return f, errTorn
	}
	return c.open(bytes.NewReader(body))
}

// open reads the inside of a frame, whose checksum is right.
func (c *codec) open(r *bytes.Reader) (f frame, err error) {
	next := func() (v uint64) {
		if err == nil {
			v, err = binary.ReadUvarint(r)
		}
		return v
	}
	f = frame{at: time.Unix(int64(next()), 0), rows: map[string][]uint64{}}
	for fresh := next(); err == nil && fresh > 0; fresh-- {
		name := make([]byte, min(next(), uint64(r.Len())))
		if _, err = io.ReadFull(r, name); err == nil {
			c.learn(string(name))
		}
	}
	for n := -1; err == nil && r.Len() > 0; {
		n += int(min(next(), uint64(len(c.names)+1)))
		changed := next()
		if err != nil || n < 0 || n >= len(c.names) {
			return f, errTorn
		}
		row := slices.Clone(c.last[n])
		for i := range row {
			if changed&(1<<i) != 0 && err == nil {
				var by int64
				by, err = binary.ReadVarint(r)
				row[i] += uint64(by)
			}
		}
		c.last[n], f.rows[c.names[n]] = row, row
	}
	if err != nil {
		return f, errTorn
	}
	return f, nil
}

// readSegment hands the frames of a file to each. It returns the codec to go on with, and how much of it is whole.
func readSegment(path string, width int, each func(frame)) (*codec, int64, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, 0, fmt.Errorf("read the history of usage: %w", err)
	}
	c, r := newCodec(width), bytes.NewReader(data)
	for whole := int64(0); ; whole = int64(len(data) - r.Len()) {
		f, err := c.decode(r)
		if err != nil {
			return c, whole, nil
		}
		each(f)
	}
}

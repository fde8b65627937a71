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

// maxFrame is the largest plausible frame size in bytes. A larger size indicates corruption.
const maxFrame = 16 << 20

var errTorn = errors.New("incomplete or corrupt frame")

// frame holds one row for each series that existed at a point in time.
type frame struct {
	at   time.Time // whole seconds
	rows map[string][]uint64
}

// codec encodes and decodes frames. It keeps each series' previous row, against which the next is delta-encoded.
type codec struct {
	width  int // values per row
	names  []string
	number map[string]int
	last   [][]uint64

	wanted func(name string) bool // selects the series that decoded frames contain; nil selects all
	omit   []bool                 // the series that are not wanted, by number
}

func newCodec(width int) *codec { return &codec{width: width, number: map[string]int{}} }

// addSeries assigns the next number to a series.
func (c *codec) addSeries(name string) {
	c.number[name] = len(c.names)
	c.names = append(c.names, name)
	c.last = append(c.last, make([]uint64, c.width))
	c.omit = append(c.omit, c.wanted != nil && !c.wanted(name))
}

// encode serializes a frame. The header holds the length and checksum. The body holds the time and the names of new
// series, and then for each series the delta of its number, a bitmask of the changed values, and their deltas.
func (c *codec) encode(f frame) []byte {
	var newNames []string
	for _, name := range slices.Sorted(maps.Keys(f.rows)) {
		if _, known := c.number[name]; !known {
			newNames = append(newNames, name)
			c.addSeries(name)
		}
	}
	b := binary.AppendUvarint(make([]byte, 8), uint64(f.at.Unix()))
	b = binary.AppendUvarint(b, uint64(len(newNames)))
	for _, name := range newNames {
		b = binary.AppendUvarint(b, uint64(len(name)))
		b = append(b, name...)
	}
	prev := -1
	for n, name := range c.names {
		row, ok := f.rows[name]
		if !ok {
			continue
		}
		b = binary.AppendUvarint(b, uint64(n-prev))
		prev = n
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

// decode reads the next frame. It returns io.EOF at the end of the input, and errTorn if the remaining bytes are not a
// valid frame.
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
	return c.decodeBody(bytes.NewReader(body))
}

// decodeBody parses the body of a frame whose checksum has been verified.
func (c *codec) decodeBody(r *bytes.Reader) (f frame, err error) {
	next := func() (v uint64) {
		if err == nil {
			v, err = binary.ReadUvarint(r)
		}
		return v
	}
	f = frame{at: time.Unix(int64(next()), 0), rows: map[string][]uint64{}}
	for newNames := next(); err == nil && newNames > 0; newNames-- {
		name := make([]byte, min(next(), uint64(r.Len())))
		if _, err = io.ReadFull(r, name); err == nil {
			c.addSeries(string(name))
		}
	}
	for n := -1; err == nil && r.Len() > 0; {
		n += int(min(next(), uint64(len(c.names)+1)))
		changed := next()
		if err != nil || n < 0 || n >= len(c.names) {
			return f, errTorn
		}
		row := c.last[n]
		for i := range row {
			if changed&(1<<i) != 0 && err == nil {
				var delta int64
				delta, err = binary.ReadVarint(r)
				row[i] += uint64(delta)
			}
		}
		if !c.omit[n] {
			f.rows[c.names[n]] = slices.Clone(row)
		}
	}
	if err != nil {
		return f, errTorn
	}
	return f, nil
}

// readSegment calls each for every frame in a file, with the wanted series, or with all if wanted is nil. It returns
// the codec for appending to the file and the length of the file's valid prefix.
func readSegment(path string, width int, wanted func(name string) bool, each func(frame)) (*codec, int64, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, 0, fmt.Errorf("read usage history: %w", err)
	}
	c, r := newCodec(width), bytes.NewReader(data)
	c.wanted = wanted
	for validLen := int64(0); ; validLen = int64(len(data) - r.Len()) {
		f, err := c.decode(r)
		if err != nil {
			return c, validLen, nil
		}
		each(f)
	}
}

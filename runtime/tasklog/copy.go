package tasklog

import (
	"encoding/base64"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"unicode/utf8"
)

// CopyWindow is how many bytes of a task's newest output a copy holds.
const CopyWindow = 256 << 10

// approximate is the encoding of Line.Approximate.
const approximate = 1 << 3

// CopiedLine is a line of output that occupies the bytes from Start to End of its stream.
type CopiedLine struct {
	Line
	Start int64
}

// NewCopiedLine returns a line that was read at an offset. Surplus carriage returns become part of its text.
func NewCopiedLine(l Line, start int64) CopiedLine {
	for l.End-start-int64(len(l.Text)) > 2 {
		l.Text = append(l.Text, '\r')
	}
	return CopiedLine{l, start}
}

// Terminator returns the bytes that followed the line's text.
func (l CopiedLine) Terminator() string { return "\r\n"[2-l.terminatorSize():] }

// Raw returns the value of api.LogLine.Raw.
func (l CopiedLine) Raw() string {
	if l.Terminator() == "\n" && utf8.Valid(l.Text) {
		return ""
	}
	return base64.StdEncoding.EncodeToString(append(slices.Clip(l.Text), l.Terminator()...))
}

func (l CopiedLine) terminatorSize() int64 { return min(max(l.End-l.Start-int64(len(l.Text)), 0), 2) }

// EncodeCopy encodes lines. Each has three varints and its text: the time since the previous line, the distance from
// the previous line of its stream, and the sizes of its text and terminator together with its stream and Approximate.
func EncodeCopy(lines []CopiedLine) (data []byte) {
	var at int64
	var ends Offsets
	for _, l := range lines {
		size, terminator := int64(len(l.Text)), l.terminatorSize()
		flags := terminator<<1 | int64(l.Stream)
		if l.Approximate {
			flags |= approximate
		}

		data = binary.AppendVarint(data, l.Time-at)
		data = binary.AppendVarint(data, l.End-size-terminator-ends[l.Stream])
		data = binary.AppendVarint(data, size<<4|flags)
		data = append(data, l.Text...)
		at, ends[l.Stream] = l.Time, l.End
	}
	return data
}

// DecodeCopy returns the lines of data up to the first malformed one. Their texts refer to data.
func DecodeCopy(data []byte) iter.Seq[CopiedLine] {
	return func(yield func(CopiedLine) bool) {
		var l CopiedLine
		var ends Offsets
		for rest := data; ; {
			var fields [3]int64
			for i := range fields {
				value, n := binary.Varint(rest)
				if n <= 0 {
					return
				}
				fields[i], rest = value, rest[n:]
			}

			size, terminator := fields[2]>>4, fields[2]>>1&3
			l.Time += fields[0]
			l.Stream, l.Approximate = Stream(fields[2]&1), fields[2]&approximate != 0
			l.Start = ends[l.Stream] + fields[1]
			l.End = l.Start + size + terminator
			if size < 0 || size > int64(len(rest)) || terminator > 2 || l.Start < 0 || l.End <= l.Start {
				return
			}

			l.Text, rest = rest[:size:size], rest[size:]
			ends[l.Stream] = l.End
			if !yield(l) {
				return
			}
		}
	}
}

// NewestCopy combines encoded lines in the order in which they were sent, and returns the newest that have at most
// limit bytes of output. Of lines that overlap, it keeps the one that was sent last.
func NewestCopy(sent [][]byte, limit int64) []byte {
	var lines []CopiedLine
	for _, data := range sent {
		lines = slices.AppendSeq(lines, DecodeCopy(data))
	}

	first := len(lines)
	starts := Offsets{math.MaxInt64, math.MaxInt64}
	for _, l := range slices.Backward(lines) {
		if l.End > starts[l.Stream] {
			continue
		}
		limit -= l.End - l.Start
		if limit < 0 {
			break
		}
		first--
		lines[first], starts[l.Stream] = l, l.Start
	}
	return EncodeCopy(lines[first:])
}

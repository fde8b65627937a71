package runtime

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
)

// LogLine is a line of a task's output.
type LogLine struct {
	Text []byte // without its end
	End  int64  // the offset behind it
	// When it was written, after a silence up to Config.TrimEvery early; the node's wall clock, nanoseconds. 0 where
	// that is not known.
	Time int64
}

var errOnePiece = errors.New("one piece is enough")

// Lines reads lines from offset on, at most 64 KiB of them and nothing from until on, and says where to go on. A last
// line that is not ended yet is left for later, unless ended says that nothing more comes.
func (l *LogReader) Lines(ctx context.Context, offset, until int64, ended bool) ([]LogLine, int64, error) {
	var piece []byte
	next, err := l.drain(ctx, offset, until, func(_ int64, p []byte) error {
		piece = p
		return errOnePiece
	})
	if err != nil && !errors.Is(err, errOnePiece) {
		return nil, next, err
	}
	whole := ended || len(piece) == maxLine || next+int64(len(piece)) >= until
	var lines []LogLine
	for len(piece) > 0 {
		size := bytes.IndexByte(piece, '\n') + 1
		if size == 0 {
			if !whole {
				break
			}
			size = len(piece)
		}
		line := LogLine{Text: bytes.TrimRight(piece[:size], "\r\n"), End: next + int64(size)}
		line.Time = l.marks.written(l.stream(), next)
		lines = append(lines, line)
		piece = piece[size:]
		next = line.End
	}
	return lines, next, nil
}

// Over reports whether the task writes nothing more. What copies its output may lag a moment behind.
func (l *LogReader) Over() bool { return l.over() }

// written is the last time at which a stream was known to end at an offset or before.
func (m *logMarks) written(stream int, offset int64) int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.load()
	at, _ := slices.BinarySearchFunc(m.marks, offset+1,
		func(k logMark, end int64) int { return cmp.Compare(k.Sizes[stream], end) })
	if at == 0 {
		return 0
	}
	return m.marks[at-1].At
}

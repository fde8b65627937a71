package logindex

import (
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"sort"

	"github.com/drover-io/drover/internal/errs"
)

const (
	// markSize is the size of a Mark on disk in bytes.
	markSize = 24
	// recentMarks is how many saved marks stay in memory, so that following a log does not read the index file.
	recentMarks = 32
	// maxUnsaved limits the marks of a stream that wait in memory while the disk is full.
	maxUnsaved = 4096
	// pageMarks is how many marks are read from the file at a time.
	pageMarks = 128
)

// Mark gives the time of the bytes between the previous mark's End and its own.
type Mark struct {
	End   int64
	At    int64 // Unix nanoseconds
	Order int64 // like At, but increases strictly across both streams, even if the clock is set back
	// Approximate means that nobody was sampling, so that the bytes may be more than a second older than At.
	Approximate bool
}

func (m Mark) appendTo(b []byte) []byte {
	end := m.End << 1
	if m.Approximate {
		end |= 1
	}
	for _, v := range []int64{end, m.At, m.Order} {
		b = binary.LittleEndian.AppendUint64(b, uint64(v))
	}
	return b
}

func decodeMark(b []byte) Mark {
	field := func(i int) int64 { return int64(binary.LittleEndian.Uint64(b[8*i:])) }
	return Mark{End: field(0) >> 1, Approximate: field(0)&1 == 1, At: field(1), Order: field(2)}
}

// follows reports whether m is a valid successor of previous.
func (m Mark) follows(previous Mark) bool {
	return m.End > max(previous.End, 0) && m.End < maxOffset && m.Order > previous.Order && m.Order >= m.At
}

// markList holds the marks of one stream, oldest first.
type markList struct {
	path   string
	count  int
	saved  int    // how many of them are in the file
	recent []Mark // the newest, including all that are not saved
}

// load finds the end of the file, before anything that a crash has left incomplete.
func (l *markList) load() error {
	info, err := os.Stat(l.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	l.count = int(info.Size() / markSize)
	l.saved = l.count
	r := markReader{list: l}
	n := l.count
	for n > 0 && !r.at(n-1).follows(r.at(n-2)) {
		n--
	}
	l.keepFirst(n, r.at(n-1))
	return r.close()
}

// keepFirst forgets all but n marks, of which the given one is the last.
func (l *markList) keepFirst(n int, last Mark) {
	l.count, l.saved, l.recent = n, min(l.saved, n), nil
	if n > 0 {
		l.recent = []Mark{last}
	}
}

func (l *markList) last() Mark {
	if len(l.recent) == 0 {
		return Mark{}
	}
	return l.recent[len(l.recent)-1]
}

func (l *markList) add(m Mark) {
	if l.count-l.saved >= maxUnsaved {
		m.Approximate = true
		l.recent[len(l.recent)-1] = m
		return
	}
	l.recent = append(l.recent, m)
	l.count++
}

// save writes the unsaved marks. After a partial write, the next attempt overwrites the fragment.
func (l *markList) save() error {
	if l.saved == l.count {
		return nil
	}
	unsaved := l.recent[len(l.recent)-(l.count-l.saved):]
	data := make([]byte, 0, len(unsaved)*markSize)
	for _, m := range unsaved {
		data = m.appendTo(data)
	}

	f, err := os.OpenFile(l.path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, int64(l.saved)*markSize)
	if err := errs.First(err, f.Close()); err != nil {
		return err
	}

	l.saved = l.count
	l.recent = slices.Delete(l.recent, 0, max(0, len(l.recent)-recentMarks))
	return nil
}

// dropFirst removes n saved marks by copying the others to a new file, which works on any file system.
func (l *markList) dropFirst(n int) error {
	old, err := os.Open(l.path)
	if err != nil {
		return err
	}
	defer old.Close()
	f, err := os.OpenFile(l.path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())

	_, err = io.Copy(f, io.NewSectionReader(old, int64(n)*markSize, int64(l.saved-n)*markSize))
	if err := errs.First(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), l.path); err != nil {
		return err
	}

	l.count -= n
	l.saved -= n
	l.recent = l.recent[max(0, len(l.recent)-l.count):]
	return nil
}

// markReader reads marks by position. It opens the file only if necessary, and keeps the first error for close.
type markReader struct {
	list  *markList
	file  *os.File
	page  []byte
	first int // position of the first mark in page
	err   error
}

// at returns the mark at position i, or the zero Mark if i is negative or the file cannot be read.
func (r *markReader) at(i int) Mark {
	if j := i - (r.list.count - len(r.list.recent)); j >= 0 {
		return r.list.recent[j]
	}
	if i < 0 || r.err != nil {
		return Mark{}
	}

	if r.file == nil {
		if r.file, r.err = os.Open(r.list.path); r.err != nil {
			return Mark{}
		}
		r.page, r.first = make([]byte, pageMarks*markSize), -1
	}
	if first := i - i%pageMarks; first != r.first {
		r.first = first
		_, r.err = r.file.ReadAt(r.page[:min(pageMarks, r.list.saved-first)*markSize], int64(first)*markSize)
	}
	return decodeMark(r.page[(i-r.first)*markSize:])
}

// search returns the position of the first mark for which reached is true, or the number of marks.
func (r *markReader) search(reached func(Mark) bool) int {
	from := 0
	if recent := r.list.recent; len(recent) > 0 && !reached(recent[0]) {
		from = r.list.count - len(recent)
	}
	return from + sort.Search(r.list.count-from, func(i int) bool { return reached(r.at(from + i)) })
}

// covering returns the position of the mark for the byte at offset.
func (r *markReader) covering(offset int64) int {
	return r.search(func(m Mark) bool { return m.End > offset })
}

func (r *markReader) close() error {
	if r.file != nil {
		_ = r.file.Close() // read-only
	}
	return r.err
}

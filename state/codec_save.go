package state

import (
	"bufio"
	"fmt"
	"hash/crc32"
	"io"
)

// A snapshot file is text with one record per line:
//
//	crc32c length {"Kind":…,"Row":…}
//
// crc32c is the checksum of the JSON as eight hexadecimal digits, and length is its size in bytes. The first record is
// the header. The last record holds the number of preceding records and the checksum of all preceding bytes.
//
// Tables appear in the order of the function tables, and rows in key order. Allocations appear in creation order, and
// each may be followed by an allocColumns record. The file has no timestamp, so saving the same state again produces
// the same bytes.

// FormatVersion is the version of the snapshot file's format.
const FormatVersion = 1

// maxRecordBytes limits one record of a snapshot file. A row cannot grow beyond the size of a few commands.
const maxRecordBytes = 8 * MaxCommandBytes

const (
	recordHeader  = "header"
	recordTrailer = "trailer"
)

// Header is the first record of a snapshot file.
type Header struct {
	Format     int
	Level      int
	Generation uint64
	Index      uint64
	ClusterID  string
}

type trailer struct {
	Records uint64
	CRC     string
}

type outRecord struct {
	Kind string
	Row  any
}

// frameWriter writes records and maintains a checksum of all output.
type frameWriter struct {
	w     *bufio.Writer
	crc   uint32
	count uint64
	err   error
}

func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

func (f *frameWriter) write(kind string, row any) bool {
	if f.err != nil {
		return false
	}
	data := marshal(outRecord{Kind: kind, Row: row})
	if len(data) > maxRecordBytes {
		f.err = fmt.Errorf("save a row of %s: %d bytes exceed the maximum of %d: %w", kind, len(data), maxRecordBytes,
			ErrLimit)
		return false
	}
	line := fmt.Appendf(nil, "%08x %d %s\n", crc32.Checksum(data, castagnoli()), len(data), data)
	f.crc = crc32.Update(f.crc, castagnoli(), line)
	f.count++
	_, f.err = f.w.Write(line)
	return f.err == nil
}

// save writes the allocations in creation order.
func (t *allocTable) save(f *frameWriter) {
	w := &allocWriter{f: f, nodes: map[AllocNode]int{}}
	for a := range t.inCreationOrder() {
		if !w.write(a) {
			return
		}
	}
	w.flush()
}

// Save writes the snapshot to w. Because the snapshot is immutable, Save does not block the store.
func (s *Snapshot) Save(w io.Writer) error {
	f := &frameWriter{w: bufio.NewWriterSize(w, 1<<16)}
	f.write(recordHeader, s.header())
	for _, t := range s.tables {
		t.save(f)
	}
	f.write(recordTrailer, trailer{Records: f.count, CRC: fmt.Sprintf("%08x", f.crc)})
	if f.err == nil {
		f.err = f.w.Flush()
	}
	if f.err != nil {
		return fmt.Errorf("save the state at index %d: %w", s.index, f.err)
	}
	return nil
}

func (s *Snapshot) header() Header {
	return Header{
		Format: FormatVersion, Level: s.meta.Level, Generation: s.meta.Generation, Index: s.index,
		ClusterID: s.meta.ClusterID,
	}
}

package state

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strconv"
)

type inRecord struct {
	Kind string
	Row  json.RawMessage
}

// frameReader reads the records of a snapshot file and rejects anything that Save would not have written.
type frameReader struct {
	r     *bufio.Reader
	crc   uint32 // checksum of all lines before the last one read
	next  uint32 // checksum of all lines read
	count uint64 // records read
}

func (f *frameReader) read() (*inRecord, error) {
	var head [9]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return nil, f.corrupt("truncated: %v", err)
	}
	size, digits, err := f.readLength()
	if err != nil {
		return nil, err
	}
	rest := make([]byte, size+1)
	if _, err := io.ReadFull(f.r, rest); err != nil {
		return nil, f.corrupt("truncated: %v", err)
	}
	data := rest[:size]
	if string(head[:]) != fmt.Sprintf("%08x ", crc32.Checksum(data, castagnoli())) || rest[size] != '\n' {
		return nil, f.corrupt("checksum does not match")
	}
	f.crc = f.next
	for _, part := range [][]byte{head[:], digits, {' '}, rest} {
		f.next = crc32.Update(f.next, castagnoli(), part)
	}
	var rec inRecord
	if err := unmarshalStrict(data, &rec); err != nil {
		return nil, f.corrupt("%v", err)
	}
	f.count++
	return &rec, nil
}

// readLength reads a record's length, a canonical decimal number followed by a space.
func (f *frameReader) readLength() (size int, digits []byte, err error) {
	for len(digits) <= 8 {
		c, err := f.r.ReadByte()
		if err != nil {
			return 0, nil, f.corrupt("truncated: %v", err)
		}
		if c == ' ' {
			break
		}
		digits = append(digits, c)
	}
	size, err = strconv.Atoi(string(digits))
	if err != nil || strconv.Itoa(size) != string(digits) || size <= 0 || size > maxRecordBytes {
		return 0, nil, f.corrupt("invalid length %q", digits)
	}
	return size, digits, nil
}

func (f *frameReader) corrupt(format string, args ...any) error {
	return fmt.Errorf("record %d: %s: %w", f.count, fmt.Sprintf(format, args...), ErrCorrupt)
}

func (f *frameReader) readHeader() (Header, error) {
	var h Header
	rec, err := f.read()
	if err != nil {
		return h, err
	}
	if rec.Kind != recordHeader {
		return h, f.corrupt("expected a header, got %q", rec.Kind)
	}
	var format struct{ Format int }
	if err := json.Unmarshal(rec.Row, &format); err != nil {
		return h, f.corrupt("%v", err)
	}
	if format.Format != FormatVersion {
		return h, fmt.Errorf("snapshot has format %d, but this version reads format %d: %w",
			format.Format, FormatVersion, ErrCorrupt)
	}
	if err := unmarshalStrict(rec.Row, &h); err != nil {
		return h, f.corrupt("%v", err)
	}
	if h.Level > MaxLevel {
		return h, fmt.Errorf("snapshot has feature level %d, but this version supports only %d: %w", h.Level, MaxLevel,
			ErrLevel)
	}
	return h, nil
}

// readSnapshot builds a new snapshot from a file.
func readSnapshot(r io.Reader) (*Snapshot, error) {
	b := &snapshotLoader{s: newSnapshot(), f: frameReader{r: bufio.NewReaderSize(r, 1<<16)}, table: -1}
	if err := b.read(); err != nil {
		return nil, fmt.Errorf("restore the state: %w", err)
	}
	return b.s, nil
}

// snapshotLoader fills a snapshot from the records of a file.
type snapshotLoader struct {
	s      *Snapshot
	f      frameReader
	table  Table // table of the last record
	allocs *allocLoader
}

func (b *snapshotLoader) read() error {
	header, err := b.f.readHeader()
	if err != nil {
		return err
	}
	b.s.index = header.Index
	b.allocs = newAllocLoader(b.s)
	for {
		rec, err := b.f.read()
		if err != nil {
			return err
		}
		if rec.Kind == recordTrailer {
			return b.finish(header, rec)
		}
		if err := b.add(rec); err != nil {
			return err
		}
	}
}

// add adds a row to the table that its record names. Tables must appear in order.
func (b *snapshotLoader) add(rec *inRecord) error {
	if rec.Kind == recordAllocColumns {
		return b.addAllocColumns(rec)
	}
	for i, t := range b.s.tables {
		if t.info().name != rec.Kind {
			continue
		}
		if Table(i) < b.table && Table(i) != TableMeta || b.table < TableMeta && Table(i) != TableMeta {
			return b.f.corrupt("a row of %s is out of order", rec.Kind)
		}
		err := t.load(b, rec)
		b.table = Table(i)
		return err
	}
	return b.f.corrupt("unknown kind %q", rec.Kind)
}

// load adds an allocation. Allocations are stored in creation order.
func (t *allocTable) load(b *snapshotLoader, rec *inRecord) error {
	a := new(Alloc)
	if err := unmarshalStrict(rec.Row, a); err != nil {
		return b.f.corrupt("%v", err)
	}
	if !b.allocs.addRow(a) {
		return b.f.corrupt("row %q is not an allocation", truncate(a.ID, maxNameBytes))
	}
	return nil
}

// addAllocColumns adds the allocations of an allocColumns record.
func (b *snapshotLoader) addAllocColumns(rec *inRecord) error {
	c := new(allocColumns)
	if err := unmarshalStrict(rec.Row, c); err != nil {
		return b.f.corrupt("%v", err)
	}
	if b.table != TableAllocs {
		return b.f.corrupt("%s record is out of order", recordAllocColumns)
	}
	if problem := b.allocs.addColumns(c); problem != "" {
		return b.f.corrupt("invalid %s record: %s", recordAllocColumns, problem)
	}
	return nil
}

// finish verifies the trailer and builds the remaining indexes.
func (b *snapshotLoader) finish(header Header, rec *inRecord) error {
	var t trailer
	if err := unmarshalStrict(rec.Row, &t); err != nil {
		return b.f.corrupt("%v", err)
	}
	switch {
	case t.Records != b.f.count-1:
		return b.f.corrupt("expected %d records, got %d", t.Records, b.f.count-1)
	case t.CRC != fmt.Sprintf("%08x", b.f.crc):
		return b.f.corrupt("checksum of the file does not match")
	case b.s.header() != header:
		return b.f.corrupt("header and meta row differ")
	case !b.allocs.finish():
		return b.f.corrupt("duplicate row in %s", TableAllocs)
	}
	if _, err := b.f.r.ReadByte(); !errors.Is(err, io.EOF) {
		return b.f.corrupt("unexpected data after the trailer")
	}
	for r := range requestRows(b.s).all() {
		b.s.requestsByAge.Set(r)
	}
	return nil
}

// markAllDirty marks everything as changed at index, so that readers with an older index start from scratch.
func (s *Snapshot) markAllDirty(index uint64) {
	for j := range s.Jobs() {
		s.jobsDirty.mark(rowKey(j.Namespace, j.ID), index)
	}
	for key := range s.allocs.byJob.byKey.Scan { // includes jobs whose rows were removed
		s.jobsDirty.mark(key, index)
	}
	ids := s.allocs.byNode.byKey.Keys()
	for n := range s.Nodes() {
		ids = append(ids, n.ID)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		s.nodesDirty.add(mark{index, id})
	}
	s.jobsDirty.floor, s.nodesDirty.floor = index, index
	s.restoredAt = index
}

// allocLoader loads the allocations of a snapshot file. It bulk-loads the trees in key order, which shortens the start
// of a server with a million allocations.
type allocLoader struct {
	s      *Snapshot
	base   *Alloc               // the row that columns may follow, or nil
	nodes  []*AllocNode         // indexed by node number
	byNode map[AllocNode]uint64 // node numbers
	group  *AllocGroup          // group of the previous row
	ids    []idRun
	job    *allocIndex[jobAllocStats] // index of the previous row's job
}

func newAllocLoader(s *Snapshot) *allocLoader {
	return &allocLoader{s: s, byNode: map[AllocNode]uint64{}}
}

// addRow adds a full row. It returns false if the row is not a valid allocation.
func (l *allocLoader) addRow(a *Alloc) bool {
	if !a.Whole() {
		return false
	}
	if l.group != nil && len(a.Resources.Cores) == 0 && len(a.Resources.Devices) == 0 &&
		sameGroup(l.group, a.AllocGroup) {
		a.AllocGroup = l.group
	}
	if sh := a.TaskStates.shape; sh != nil {
		a.TaskStates.shape = l.s.shapes.internShape(sh)
	}
	number, known := l.byNode[*a.AllocNode]
	if !known {
		number = l.addNode(*a.AllocNode)
	}
	a.AllocNode = l.nodes[number]
	l.base = nil
	if fitsColumns(a) {
		l.base = a
	}
	return l.put(a)
}

// addNode assigns the next number to a node that has not been seen before.
func (l *allocLoader) addNode(n AllocNode) uint64 {
	number := uint64(len(l.nodes))
	l.nodes = append(l.nodes, &n)
	l.byNode[n] = number
	return number
}

// addColumns adds the rows that follow a full row. It returns a description of the problem, or "" on success.
func (l *allocLoader) addColumns(c *allocColumns) string {
	if l.base == nil {
		return "no preceding full row"
	}
	if problem := c.check(l.base, len(l.nodes)); problem != "" {
		return problem
	}
	for _, n := range c.Nodes {
		if _, known := l.byNode[n]; known {
			return "duplicate node"
		}
		l.addNode(n)
	}
	for _, a := range c.rows(l.base, l.nodes) {
		if !l.put(a) {
			return "invalid ID"
		}
	}
	l.base = nil
	return ""
}

func (l *allocLoader) put(a *Alloc) bool {
	id, isUUID := parseID(a.ID)
	if !isUUID {
		return false
	}
	t := l.s.allocs
	t.last++
	h := a.hash()
	t.rows.Load(t.last, allocEntry{row: a, hash: h})
	t.hashes += h
	t.indexLease(t.last, a)
	l.addID(id, t.last)
	if l.job == nil || l.group != a.AllocGroup {
		l.job = t.byJob.edit(rowKey(a.Namespace, a.JobID))
		l.group = a.AllocGroup
	}
	l.job.stats.update(jobAllocStats{}, statsOf(a))
	t.byJob.add(l.job, t.last)
	node := t.byNode.edit(a.NodeID)
	node.stats.allocNode = a.AllocNode
	node.stats.held = node.stats.held.afterChange(l.s.index, nil, a)
	t.byNode.add(node, t.last)
	return true
}

// addID extends the last run with an ID, or starts a new run.
func (l *allocLoader) addID(id idKey, serial uint64) {
	if n := len(l.ids); n > 0 {
		if run := &l.ids[n-1]; run.precedes(id, serial) {
			run.count++
			return
		}
	}
	l.ids = append(l.ids, idRun{id, 1, serial})
}

// finish builds the ID index. It returns false if two IDs have the same prefix.
func (l *allocLoader) finish() bool {
	ids := l.s.allocs.ids
	slices.SortFunc(l.ids, func(a, b idRun) int { return cmp.Compare(a.first.prefix(), b.first.prefix()) })
	for i, run := range l.ids {
		if i > 0 && l.ids[i-1].first.prefix()+uint32(l.ids[i-1].count)-1 >= run.first.prefix() {
			return false
		}
		ids.byPrefix.Load(run.first.prefix(), run)
	}
	return true
}

// internShape returns the cached shape that equals sh. If there is none, it returns sh and caches it if it fits.
func (s *shapeCache) internShape(sh *taskShape) *taskShape {
	s.mu.Lock()
	defer s.mu.Unlock()
	if before := s.byKey[sh.key]; before != nil {
		return before
	}
	if len(sh.key) <= maxSharedKey && len(s.byKey) < maxShapes {
		if s.byKey == nil {
			s.byKey = map[string]*taskShape{}
		}
		s.byKey[sh.key] = sh
	}
	return sh
}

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

// frameReader reads records and refuses what Save would not have written.
type frameReader struct {
	r     *bufio.Reader
	crc   uint32 // of all lines before the last one read
	next  uint32 // of all lines read
	count uint64 // records read
}

func (f *frameReader) read() (*inRecord, error) {
	var head [9]byte
	if _, err := io.ReadFull(f.r, head[:]); err != nil {
		return nil, f.corrupt("cut off: %v", err)
	}
	size, digits, err := f.readLength()
	if err != nil {
		return nil, err
	}
	rest := make([]byte, size+1)
	if _, err := io.ReadFull(f.r, rest); err != nil {
		return nil, f.corrupt("cut off: %v", err)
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
	if err := strict(data, &rec); err != nil {
		return nil, f.corrupt("%v", err)
	}
	f.count++
	return &rec, nil
}

// readLength reads a decimal number and the space after it, written as Save does.
func (f *frameReader) readLength() (size int, digits []byte, err error) {
	for len(digits) <= 8 {
		c, err := f.r.ReadByte()
		if err != nil {
			return 0, nil, f.corrupt("cut off: %v", err)
		}
		if c == ' ' {
			break
		}
		digits = append(digits, c)
	}
	size, err = strconv.Atoi(string(digits))
	if err != nil || strconv.Itoa(size) != string(digits) || size <= 0 || size > maxRecordBytes {
		return 0, nil, f.corrupt("%q is not a length", digits)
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
		return h, f.corrupt("is %q, not a header", rec.Kind)
	}
	var format struct{ Format int }
	if err := json.Unmarshal(rec.Row, &format); err != nil {
		return h, f.corrupt("%v", err)
	}
	if format.Format != FormatVersion {
		return h, fmt.Errorf("snapshot has format %d, this version reads %d: %w",
			format.Format, FormatVersion, ErrCorrupt)
	}
	if err := strict(rec.Row, &h); err != nil {
		return h, f.corrupt("%v", err)
	}
	if h.Level > MaxLevel {
		return h, fmt.Errorf("snapshot is of level %d, this version knows %d: %w", h.Level, MaxLevel, ErrLevel)
	}
	return h, nil
}

// ReadHeader reads the first record of a snapshot file: what it is of, not whether it is whole.
func ReadHeader(r io.Reader) (Header, error) {
	h, err := (&frameReader{r: bufio.NewReader(r)}).readHeader()
	if err != nil {
		return h, fmt.Errorf("read the snapshot's header: %w", err)
	}
	return h, nil
}

// RewriteGeneration copies a snapshot file, sets its restore generation, and forgets who led: the file can be restored
// into a cluster whose terms are younger or older. It is for an operator's restore; generation must be above the
// file's.
func RewriteGeneration(r io.Reader, w io.Writer, generation uint64) error {
	s, err := readSnapshot(r)
	if err != nil {
		return err
	}
	if generation <= s.meta.Generation {
		return fmt.Errorf("rewrite the snapshot: generation %d is not above the file's %d: %w",
			generation, s.meta.Generation, ErrInvalid)
	}
	s.meta.Generation = generation
	s.meta.LeadTerm = 0
	s.meta.LeadIndex = 0
	s.meta.LeadNode = ""
	return s.Save(w)
}

// readSnapshot builds a fresh snapshot from a file, or says why it cannot.
func readSnapshot(r io.Reader) (*Snapshot, error) {
	b := &builder{s: newSnapshot(), f: frameReader{r: bufio.NewReaderSize(r, 1<<16)}, table: -1}
	if err := b.read(); err != nil {
		return nil, fmt.Errorf("restore the state: %w", err)
	}
	return b.s, nil
}

// builder fills a snapshot from records.
type builder struct {
	s      *Snapshot
	f      frameReader
	table  Table // of the last record
	allocs *loader
}

func (b *builder) read() error {
	header, err := b.f.readHeader()
	if err != nil {
		return err
	}
	b.s.index = header.Index
	b.allocs = newLoader(b.s)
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

// add adds a row to the table that its record names. Tables come in their order.
func (b *builder) add(rec *inRecord) error {
	if rec.Kind == recordCopies {
		return b.addCopies(rec)
	}
	for i, t := range b.s.tables {
		if t.about().name != rec.Kind {
			continue
		}
		if Table(i) < b.table && Table(i) != TableMeta || b.table < TableMeta && Table(i) != TableMeta {
			return b.f.corrupt("a row of %s is out of order", rec.Kind)
		}
		err := t.load(b, rec)
		b.table = Table(i)
		return err
	}
	return b.f.corrupt("kind %q is not known", rec.Kind)
}

// load adds an allocation. Allocations stand in the order of their creation.
func (t *allocTable) load(b *builder, rec *inRecord) error {
	a := new(Alloc)
	if err := strict(rec.Row, a); err != nil {
		return b.f.corrupt("%v", err)
	}
	if !b.allocs.whole(a) {
		return b.f.corrupt("row %q is not an allocation", truncate(a.ID, maxNameBytes))
	}
	return nil
}

// addCopies adds the allocations that are like the one before.
func (b *builder) addCopies(rec *inRecord) error {
	c := new(copies)
	if err := strict(rec.Row, c); err != nil {
		return b.f.corrupt("%v", err)
	}
	if b.table != TableAllocs {
		return b.f.corrupt("%s are out of order", recordCopies)
	}
	if wrong := b.allocs.copies(c); wrong != "" {
		return b.f.corrupt("%s are not right: %s", recordCopies, wrong)
	}
	return nil
}

// finish compares the trailer with what was read.
func (b *builder) finish(header Header, rec *inRecord) error {
	var t trailer
	if err := strict(rec.Row, &t); err != nil {
		return b.f.corrupt("%v", err)
	}
	switch {
	case t.Records != b.f.count-1:
		return b.f.corrupt("file should have %d records, has %d", t.Records, b.f.count-1)
	case t.CRC != fmt.Sprintf("%08x", b.f.crc):
		return b.f.corrupt("checksum of the file does not match")
	case b.s.header() != header:
		return b.f.corrupt("header and meta row differ")
	case !b.allocs.finish():
		return b.f.corrupt("a row of %s is there twice", TableAllocs)
	}
	if _, err := b.f.r.ReadByte(); !errors.Is(err, io.EOF) {
		return b.f.corrupt("something follows the trailer")
	}
	for r := range b.s.requests.all() {
		b.s.requestsByAge.Set(r)
	}
	return nil
}

// settleDirty marks everything as changed at an index: whoever looked last before it starts from scratch.
func (s *Snapshot) settleDirty(index uint64) {
	for j := range s.Jobs() {
		s.jobsDirty.mark(rowKey(j.Namespace, j.ID), index)
	}
	for key := range s.allocs.byJob.byKey.Scan { // also of jobs whose rows are gone
		s.jobsDirty.mark(key, index)
	}
	ids := s.allocs.byNode.byKey.Keys()
	for n := range s.Nodes() {
		ids = append(ids, n.ID)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		s.nodesDirty.note(mark{index, id})
	}
	s.jobsDirty.floor, s.nodesDirty.floor = index, index
	s.restoredAt = index
}

// loader gathers the allocations of a snapshot file and puts them into their trees at the end, each in its order: a
// server with a million of them starts sooner.
type loader struct {
	s      *Snapshot
	like   *Alloc               // the row that copies may follow; nil when none may
	nodes  []*AllocNode         // machines by number
	byNode map[AllocNode]uint64 // their numbers
	group  *AllocGroup          // of the row before
	ids    []idRun
	job    *owner[jobSide] // its job
}

func newLoader(s *Snapshot) *loader {
	return &loader{s: s, byNode: map[AllocNode]uint64{}}
}

// whole adds a row that was written whole. It reports false when the row is no allocation.
func (l *loader) whole(a *Alloc) bool {
	if !a.Whole() {
		return false
	}
	if l.group != nil && len(a.Resources.Cores) == 0 && len(a.Resources.Devices) == 0 &&
		sameGroup(l.group, a.AllocGroup) {
		a.AllocGroup = l.group
	}
	if sh := a.TaskStates.shape; sh != nil {
		a.TaskStates.shape = l.s.shapes.known(sh)
	}
	number, known := l.byNode[*a.AllocNode]
	if !known {
		number = l.machine(*a.AllocNode)
	}
	a.AllocNode = l.nodes[number]
	l.like = nil
	if ordinary(a) {
		l.like = a
	}
	return l.put(a)
}

// machine numbers a machine that was not seen before.
func (l *loader) machine(n AllocNode) uint64 {
	number := uint64(len(l.nodes))
	l.nodes = append(l.nodes, &n)
	l.byNode[n] = number
	return number
}

// copies adds the rows that follow one that was written whole, and says what is wrong with them, "" when nothing is.
func (l *loader) copies(c *copies) string {
	if l.like == nil {
		return "they follow no row"
	}
	if wrong := c.wrong(l.like, len(l.nodes)); wrong != "" {
		return wrong
	}
	for _, n := range c.Nodes {
		if _, known := l.byNode[n]; known {
			return "a node that was named before"
		}
		l.machine(n)
	}
	for _, a := range c.rows(l.like, l.nodes) {
		if !l.put(a) {
			return "an ID"
		}
	}
	l.like = nil
	return ""
}

func (l *loader) put(a *Alloc) bool {
	id, isUUID := parseID(a.ID)
	if !isUUID {
		return false
	}
	t := l.s.allocs
	t.last++
	h := a.hash()
	t.rows.Load(t.last, entry[Alloc]{row: a, hash: h})
	t.hashes += h
	l.number(id, t.last)
	if l.job == nil || l.group != a.AllocGroup {
		l.job = t.byJob.edit(rowKey(a.Namespace, a.JobID))
		l.group = a.AllocGroup
	}
	l.job.side.change(jobSide{}, sideOf(a))
	t.byJob.add(l.job, t.last)
	node := t.byNode.edit(a.NodeID)
	node.side.named = a.AllocNode
	node.side.held = node.side.held.moved(l.s.index, nil, a)
	t.byNode.add(node, t.last)
	return true
}

// number adds the ID of a row to the run of those before it, if it is the next one.
func (l *loader) number(id idKey, serial uint64) {
	if n := len(l.ids); n > 0 {
		if run := &l.ids[n-1]; run.precedes(id, serial) {
			run.count++
			return
		}
	}
	l.ids = append(l.ids, idRun{id, 1, serial})
}

// finish puts the IDs in their place. It reports false when one is there twice, or two begin alike.
func (l *loader) finish() bool {
	ids := l.s.allocs.ids
	slices.SortFunc(l.ids, func(a, b idRun) int { return cmp.Compare(a.first.lead(), b.first.lead()) })
	for i, run := range l.ids {
		if i > 0 && l.ids[i-1].first.lead()+uint32(l.ids[i-1].count)-1 >= run.first.lead() {
			return false
		}
		ids.byLead.Load(run.first.lead(), run)
	}
	return true
}

// known is a shape that says the same and is shared already, or this one, which is from now on.
func (s *shapes) known(sh *taskShape) *taskShape {
	s.mu.Lock()
	defer s.mu.Unlock()
	if was := s.byKey[sh.key]; was != nil {
		return was
	}
	if len(sh.key) <= maxSharedKey && len(s.byKey) < maxShapes {
		if s.byKey == nil {
			s.byKey = map[string]*taskShape{}
		}
		s.byKey[sh.key] = sh
	}
	return sh
}

package state

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"
)

// Backup writes the state for an operator to keep. Keys and ACLs are encrypted. The term, restore generation and epoch
// are omitted, and the index and cluster time are those of the newest row. A backup of a restored cluster is therefore
// byte-identical to the file that was restored.
func (s *Snapshot) Backup(w io.Writer) error {
	c := s.clone()
	if err := c.encryptTrustTables(); err != nil {
		return err
	}
	c.meta.LeadTerm = 0
	c.meta.LeadIndex = 0
	c.meta.LeadNode = ""
	c.meta.Generation, c.meta.Epoch = 0, ""
	c.index, c.meta.LatestTime = s.newest()
	c.meta.Dates = c.meta.Dates.until(c.meta.LatestTime)
	c.meta.RestoredAt, c.meta.LostNodesDeclared = 0, false
	return c.Save(w)
}

// newest returns the highest index and the latest cluster time in any row.
func (s *Snapshot) newest() (index uint64, at int64) {
	for _, t := range s.tables {
		t.visitStamps(func(i uint64, times ...int64) {
			index = max(index, i)
			for _, t := range times {
				at = max(at, t)
			}
		})
	}
	return index, at
}

// ReadSnapshot reads and verifies a snapshot file. The result is independent of any Store.
func ReadSnapshot(r io.Reader) (*Snapshot, error) { return readSnapshot(r) }

// maxRestoredIndex prevents a forged file from exhausting the Raft index space.
const maxRestoredIndex = uint64(1) << 62

// foreignNode is the status description of a node that is known only from another cluster's backup. It is stored in the
// node's row.
const foreignNode = "belongs to cluster %s, whose backup was restored here; this cluster never speaks to it"

// Adopt returns the state that results from restoring backup into the cluster whose current state is s. generation must
// exceed that of both. The cluster keeps its ID, its epoch, its members and their keys, and its time never goes back.
//
// A backup of the same cluster is restored as it is. A backup of another cluster contributes its jobs and allocation
// history. Its nodes are permanently marked down and lose their addresses, so the jobs run on the nodes of this
// cluster.
func (s *Snapshot) Adopt(backup *Snapshot, generation uint64) (*Snapshot, error) {
	switch {
	case generation <= s.meta.Generation || generation <= backup.meta.Generation:
		return nil, fmt.Errorf("restore the backup: generation %d is not above the cluster's %d and the file's %d: %w",
			generation, s.meta.Generation, backup.meta.Generation, ErrInvalid)
	case backup.meta.Level > s.meta.Level:
		return nil, fmt.Errorf("restore the backup: the backup has feature level %d, but this cluster is at level "+
			"%d; the level rises once every server runs a newer version: %w",
			backup.meta.Level, s.meta.Level, ErrLevel)
	case backup.index > maxRestoredIndex || backup.meta.LatestTime > maxTime || backup.meta.LatestTime < 0:
		return nil, fmt.Errorf("restore the backup: index %d or time %d is out of range: %w",
			backup.index, backup.meta.LatestTime, ErrCorrupt)
	}
	next := backup.clone()
	next.endIsolation()
	if backup.meta.ClusterID != s.meta.ClusterID {
		next.adoptNodes(s, backup.meta.ClusterID)
	} else {
		next.keepSourceSettings(s)
		next.keepTriedImages(s)
	}
	next.copyTrustTables(s) // a backup must not bring back removed members or revoked permissions
	// Keep the backup's level, so that raising it again runs the migrations.
	next.meta.ClusterID = s.meta.ClusterID
	next.meta.Epoch = s.meta.Epoch
	next.meta.Generation = generation
	// Clear the leader, which then commits a new Lead entry.
	next.meta.LeadTerm = 0
	next.meta.LeadIndex = 0
	next.meta.LeadNode = ""
	next.meta.LatestTime = max(backup.meta.LatestTime, s.meta.LatestTime)
	now := next.meta.LatestTime
	ahead := s.meta.Dates.offsetAt(now)
	if s.meta.Dates != nil { // the backup's cluster time may be later, which must not move the date
		ahead -= time.Duration(now - s.meta.LatestTime)
	}
	if ahead != next.meta.Dates.offsetAt(now) {
		next.meta.Dates = next.meta.Dates.with(clockOffset{From: now, Ahead: ahead})
	}
	next.continueSchedules(s, backup.meta.ClusterID == s.meta.ClusterID)
	if s.Passive() {
		next.isolate(*s.meta.Passive, func(id string) bool { return s.TrustedNode(id) != nil && !s.IsFormerMember(id) })
	}
	next.keepEndDates(s)
	next.pauseStackSources()
	next.markRestored(s.meta.Level)
	return next, nil
}

// adoptNodes marks the nodes of s, which is a backup of another cluster, as foreign. It then adds the nodes of from and
// their node pools.
func (s *Snapshot) adoptNodes(from *Snapshot, owner string) {
	at := max(s.meta.LatestTime, from.meta.LatestTime)
	for _, n := range slices.Collect(nodeRows(s).all()) {
		f := *n
		f.PeerAddr = ""
		f.HTTPAddr = ""
		f.HostIP, f.PublicAddress = "", ""
		f.Eligibility = NodeIneligible
		if f.Status != NodeStatusDown {
			f.Status, f.StatusUpdatedAt = NodeStatusDown, at
		}
		f.StatusDescription, f.StatusCause = fmt.Sprintf(foreignNode, owner), ""
		nodeRows(s).insert(&f)
	}
	for n := range nodeRows(from).all() {
		if s.meta.Dates != nil || from.meta.Dates != nil { // their timestamps would convert to other dates here
			m := *n
			m.StatusUpdatedAt, n = at, &m
		}
		nodeRows(s).insert(n)
	}
	for p := range tableOf[NodePool](from).all() {
		if s.NodePool(p.Name) == nil {
			tableOf[NodePool](s).insert(p)
		}
	}
	s.index = max(s.index, from.index)
	s.meta.EvictionsAllowedAt = from.meta.EvictionsAllowedAt
}

// Recovered returns the state as the start of a new history, after its log was separated from the other servers and may
// lack entries. The generation, which must exceed the current one, tells nodes that they may be ahead of the state. The
// epoch tells servers that their log belongs to the old history.
func (s *Snapshot) Recovered(epoch string, generation uint64) *Snapshot {
	c := s.clone()
	c.meta.Generation = generation
	if c.meta.Level >= 2 {
		c.meta.Epoch = epoch
	}
	c.meta.LeadTerm = 0
	c.meta.LeadIndex = 0
	c.meta.LeadNode = ""
	c.markRestored(c.meta.Level)
	return c
}

// RestoredAt returns the cluster time of the latest restore or recovery, or 0.
func (s *Snapshot) RestoredAt() int64 { return s.meta.RestoredAt }

// markRestored records the time of a restore, if servers at the given level support the field.
func (s *Snapshot) markRestored(level int) {
	s.meta.LostNodesDeclared = false
	if level >= 3 {
		s.meta.RestoredAt = s.meta.LatestTime
	}
}

// Describe returns a short description of a log entry, for an operator who must decide whether to keep it.
func Describe(data []byte) string {
	cmd, err := Decode(data)
	if err != nil {
		return "an entry that this version cannot read"
	}
	text := cmd.info().kind
	if object := cmd.info().object; object != "" {
		text += " of " + object
	}
	switch c := cmd.(type) {
	case ApplyPlan:
		text += fmt.Sprintf(", %d groups of allocations", len(c.Records))
	case Report:
		text += fmt.Sprintf(" (nodes: %d)", len(c.Nodes))
	case RegisterNode:
		if c.Node != nil {
			text += " " + truncate(c.Node.Name, maxNameBytes)
		}
	}
	return text
}

// RecordCount is the number and size of the rows of one kind in a snapshot file.
type RecordCount struct {
	Kind  string
	Count int
	Bytes int64
}

// CountRecords summarizes a snapshot file by kind of record, in file order. It rejects truncated or altered records,
// but only ReadSnapshot validates the rows.
func CountRecords(r io.Reader) ([]RecordCount, error) {
	f := frameReader{r: bufio.NewReaderSize(r, 1<<16)}
	var out []RecordCount
	for {
		rec, err := f.read()
		if err != nil {
			return nil, fmt.Errorf("read the snapshot: %w", err)
		}
		kind, count := rec.Kind, 1
		if kind == recordAllocColumns {
			var c struct{ Count int }
			if err := json.Unmarshal(rec.Row, &c); err != nil {
				return nil, fmt.Errorf("read the snapshot: %w", f.corrupt("%v", err))
			}
			kind, count = TableAllocs.String(), c.Count
		}
		if len(out) == 0 || out[len(out)-1].Kind != kind {
			out = append(out, RecordCount{Kind: kind})
		}
		last := &out[len(out)-1]
		last.Count += count
		last.Bytes += int64(len(rec.Row))
		if rec.Kind == recordTrailer {
			return out, nil
		}
	}
}

package server

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/drover-io/drover/internal/atomicfile"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// commitRecordFile stores the last known commit index. Raft does not persist it, so after a restart without a
	// leader there would be no way to tell which entries are safe.
	commitRecordFile = "standing.json"
	// commitRecordInterval is how often commitRecordFile is written.
	commitRecordInterval = 5 * time.Second
)

// commitRecord is what a server knew about the log at its last contact with a leader. It only informs an operator's
// decision about a recovery.
type commitRecord struct {
	At     int64  // wall clock time in Unix nanoseconds
	Commit uint64 // newest entry known to be committed
	Leader string // node ID of the leader
}

// recordCommits periodically saves a commitRecord while this server is in contact with a leader.
func (s *Server) recordCommits(ctx context.Context) error {
	for {
		if id, _ := s.raft.Leader(); id != "" && s.raft.LastContact() < commitRecordInterval {
			record := commitRecord{At: time.Now().UnixNano(), Commit: s.raft.CommitIndex(), Leader: id}
			s.commitRecord.Store(&record)
			if err := writeCommitRecord(s.path(commitRecordFile), record); err != nil {
				// No condition: DiskFailing covers the data directory.
				s.log.Debug("cannot save the commit index", "error", err)
			}
		}
		if err := pause.Aligned(ctx, commitRecordInterval); err != nil {
			return err
		}
	}
}

// writeCommitRecord replaces the file without syncing it. After a power failure the previous record is good enough.
func writeCommitRecord(path string, record commitRecord) error {
	data, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append(data, '\n'), atomicfile.Options{})
}

// lastCommitRecord returns the most recent record, which may be from before a restart.
func (s *Server) lastCommitRecord() commitRecord {
	if record := s.commitRecord.Load(); record != nil {
		return *record
	}
	var old commitRecord
	data, err := os.ReadFile(s.path(commitRecordFile))
	if err == nil {
		err = json.Unmarshal(data, &old)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("cannot read the saved commit index", "error", err)
	}
	if err != nil {
		return commitRecord{}
	}
	return old
}

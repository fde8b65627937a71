package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// actionMissing is the action of a line that counts lines which could not be written.
const actionMissing = "audit.missing"

// Log is the audit log of a server.
type Log struct {
	node string
	log  hclog.Logger

	mu                                 sync.Mutex
	changes, notes, refused, anonymous *journal
	lost                               int      // lines dropped since the last successful write
	failed                             *journal // the journal whose last write failed, if any
	failure                            error
	later                              map[uint64]time.Time // by index; see loadLater
	written                            position
	refusals                           map[string]*refusals // by actor
	summaries                          *time.Timer          // nil while refusals is empty
}

// position is the last Raft entry recorded in the changes journal. It prevents duplicates when a restarted server
// replays the entries after its last snapshot.
type position struct {
	index uint64
	time  time.Time
	lines int // number of lines written for index
}

// Open opens the audit log in dir. node is the name of this server.
func Open(dir, node string, log hclog.Logger) (*Log, error) {
	l := &Log{node: node, log: log, refusals: map[string]*refusals{}}
	for _, j := range []struct {
		into **journal
		name string
	}{
		{&l.changes, "changes"}, {&l.notes, "notes"}, {&l.refused, "refused"}, {&l.anonymous, "anonymous"},
	} {
		var err error
		if *j.into, err = openJournal(filepath.Join(dir, j.name), sizeLimits()[j.name]); err != nil {
			return nil, fmt.Errorf("open the audit log: %w", errors.Join(err, l.Close()))
		}
	}
	changes := l.changes
	lastLines, err := changes.last(1, time.Time{}, func([]byte) bool { return true })
	if err == nil && len(lastLines) == 1 {
		last := decode(lastLines[0])
		l.written = position{index: last.Index, time: last.Time}
		tail := fmt.Appendf(nil, `"Index":%d}`, last.Index)
		same, readErr := changes.last(1<<20, last.Time, func(line []byte) bool { return bytes.Contains(line, tail) })
		l.written.lines, err = len(same), errors.Join(readErr, l.loadLater(last.Time))
	}
	if err != nil {
		return nil, fmt.Errorf("read the audit log: %w", errors.Join(err, l.Close()))
	}
	return l, nil
}

// loadLater finds the recent changes that are dated after the last one, because the date was set back.
func (l *Log) loadLater(last time.Time) error {
	const maxReplayed = 1 << 16
	texts, err := l.changes.last(maxReplayed, last, func(text []byte) bool { return decode(text).Time.After(last) })

	l.later = map[uint64]time.Time{}
	for _, text := range texts {
		line := decode(text)
		l.later[line.Index] = line.Time
	}
	return err
}

// Close writes pending summaries and closes the files.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.summaries != nil {
		l.summaries.Stop()
	}
	l.writeSummaries()
	clear(l.refusals)
	return l.each((*journal).close)
}

// each calls f for every open journal.
func (l *Log) each(f func(*journal) error) (err error) {
	for _, j := range []*journal{l.changes, l.notes, l.refused, l.anonymous} {
		if j != nil {
			err = errors.Join(err, f(j))
		}
	}
	return err
}

// Sync flushes the journals to disk.
func (l *Log) Sync() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.each((*journal).sync)
}

// See records user actions from the Raft log, skipping those that are already recorded.
func (l *Log) See(deeds []state.Deed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var lines []byte
	n, seen := 0, 0
	for _, d := range deeds {
		line := api.AuditLine{Time: time.Unix(0, d.Time).UTC(), Actor: d.Actor, Action: d.Kind, Object: d.Object,
			Index: d.Index}
		if d.Err != nil {
			line.Error = truncate(d.Err.Error(), maxError)
		}
		if l.alreadyWritten(&line, &seen) {
			continue
		}
		lines = append(lines, encode(line)...)
		n++
	}
	if n > 0 {
		l.write(l.changes, lines, n)
	}
}

// alreadyWritten reports whether a line was written before the server restarted, and advances the position if not. seen
// counts the lines of the current index in this batch.
func (l *Log) alreadyWritten(line *api.AuditLine, seen *int) bool {
	w := &l.written
	switch {
	case line.Index < w.index && !line.Time.After(w.time): // a later time means a re-created cluster
		return true
	case line.Index < w.index && line.Time.Equal(l.later[line.Index]):
		return true
	case line.Index == w.index && *seen < w.lines && !line.Time.After(w.time): // a restored cluster reuses indexes
		*seen++
		return true
	case line.Index == w.index:
		w.lines++
		*seen++
	default:
		*w, *seen = position{index: line.Index, time: line.Time, lines: 1}, 1
	}
	return false
}

// Note records an event that is local to this server. Denied requests are rate-limited per actor.
func (l *Log) Note(line api.AuditLine) {
	now := time.Now().UTC()
	line.Time, line.Node = time.Time{}, l.node
	if line.Error != "" {
		line.Object = truncate(line.Object, maxObject)
		line.Error = truncate(line.Error, maxError)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if line.Error != "" && !l.admit(line, now) {
		return
	}
	line.Time = now
	l.write(l.journalOf(line), encode(line), 1)
}

func (l *Log) write(j *journal, lines []byte, n int) {
	if err := j.append(lines); err != nil {
		if l.lost == 0 {
			l.log.Warn("cannot write the audit log; changes are still recorded by the other servers", "error", err)
		}
		l.lost += n
		l.failed, l.failure = j, err
		return
	}

	if j == l.failed {
		l.failed, l.failure = nil, nil
	}
	if l.lost > 0 && l.notes.append(encode(api.AuditLine{Time: time.Now().UTC(), Actor: "drover", Action: actionMissing,
		Node: l.node, Error: fmt.Sprintf("%d lines could not be written on this server", l.lost)})) == nil {
		l.lost = 0
	}
}

// Check returns why lines are being dropped, or nil. After a failure, it tests whether writes succeed again.
func (l *Log) Check() error {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.failed != nil && l.failed.probe() == nil {
		l.failed, l.failure = nil, nil
	}
	return l.failure
}

func encode(line api.AuditLine) []byte {
	text, _ := json.Marshal(line) // strings, numbers and times always encode
	return append(text, '\n')
}

// decode parses a line. For a corrupt line it returns a placeholder that describes the error.
func decode(text []byte) api.AuditLine {
	var line api.AuditLine
	if err := json.Unmarshal(text, &line); err != nil {
		return api.AuditLine{Action: actionMissing, Error: fmt.Sprintf("corrupt line: %v", err)}
	}
	return line
}

// Read returns the newest lines that match the request, oldest first.
func (l *Log) Read(req api.AuditRequest) ([]api.AuditLine, error) {
	var out []api.AuditLine
	err := l.each(func(j *journal) error {
		texts, err := j.last(req.Tail, req.Since, func(text []byte) bool {
			return bytes.Contains(text, []byte(req.Actor)) && matchesRequest(decode(text), req)
		})
		for _, text := range texts {
			out = append(out, decode(text))
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the audit log: %w", err)
	}
	l.mu.Lock()
	pending := l.pendingSummaries()
	l.mu.Unlock()
	out = append(out, slices.DeleteFunc(pending, func(line api.AuditLine) bool {
		return !matchesRequest(line, req)
	})...)
	return Merge(req.Tail, out), nil
}

func matchesRequest(line api.AuditLine, req api.AuditRequest) bool {
	return strings.Contains(line.Actor, req.Actor) && !line.Time.Before(req.Since)
}

// Merge sorts lines from several servers, removes duplicates, and returns the newest n.
func Merge(n int, all []api.AuditLine) []api.AuditLine {
	slices.SortStableFunc(all, func(a, b api.AuditLine) int { return a.Compare(b) })
	all = slices.CompactFunc(all, func(a, b api.AuditLine) bool { return a.Index > 0 && a.Compare(b) == 0 })
	return all[max(0, len(all)-n):]
}

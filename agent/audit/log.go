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

// missing is the action of a line that says how many could not be written.
const missing = "audit.missing"

// Log is the audit log of a server.
type Log struct {
	node string
	log  hclog.Logger

	mu                                 sync.Mutex
	changes, notes, refused, anonymous *journal
	lost                               int // lines that could not be written since one could
	written                            mark
	refusals                           map[string]*refusals // by actor
	summaries                          *time.Timer          // nil while refusals is empty
}

// mark is how far the cluster's log stands in changes. A server that starts applies again what followed its last
// snapshot.
type mark struct {
	index uint64
	time  time.Time
	lines int // of that index
}

// Open opens the log in a directory. node is the name of this server.
func Open(dir, node string, log hclog.Logger) (*Log, error) {
	l := &Log{node: node, log: log, refusals: map[string]*refusals{}}
	for _, j := range []struct {
		into **journal
		name string
		keep int64
	}{
		{&l.changes, "changes", keepBytes}, {&l.notes, "notes", keepBytes},
		{&l.refused, "refused", keepRefusedBytes}, {&l.anonymous, "anonymous", keepAnonymousBytes},
	} {
		var err error
		if *j.into, err = openJournal(filepath.Join(dir, j.name), j.keep); err != nil {
			return nil, fmt.Errorf("open the audit log: %w", errors.Join(err, l.Close()))
		}
	}
	changes := l.changes
	ends, err := changes.last(1, time.Time{}, func([]byte) bool { return true })
	if err == nil && len(ends) == 1 {
		end := decode(ends[0])
		l.written = mark{index: end.Index, time: end.Time}
		tail := fmt.Appendf(nil, `"Index":%d}`, end.Index)
		same, failed := changes.last(1<<20, end.Time, func(line []byte) bool { return bytes.Contains(line, tail) })
		l.written.lines, err = len(same), failed
	}
	if err != nil {
		return nil, fmt.Errorf("read the audit log: %w", errors.Join(err, l.Close()))
	}
	return l, nil
}

// Close closes the files.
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

// Sync has the disk keep what was written.
func (l *Log) Sync() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.each((*journal).sync)
}

// See writes down what the cluster's log says that users did, unless it was written before.
func (l *Log) See(deeds []state.Deed) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var lines []byte
	n, again := 0, 0
	for _, d := range deeds {
		line := api.AuditLine{Time: time.Unix(0, d.Time).UTC(), Actor: d.Actor, Action: d.Kind, Object: d.Object,
			Index: d.Index}
		if d.Err != nil {
			line.Error = truncate(d.Err.Error(), maxError)
		}
		if l.known(&line, &again) {
			continue
		}
		lines = append(lines, encode(line)...)
		n++
	}
	if n > 0 {
		l.write(l.changes, lines, n)
	}
}

// known reports whether a line was written in an earlier life of this server, and else moves the mark.
func (l *Log) known(line *api.AuditLine, again *int) bool {
	w := &l.written
	switch {
	case line.Index < w.index && !line.Time.After(w.time): // a later time is that of another cluster, begun anew
		return true
	case line.Index == w.index && *again < w.lines:
		*again++
		return true
	case line.Index == w.index:
		w.lines++
		*again++
	default:
		*w, *again = mark{index: line.Index, time: line.Time, lines: 1}, 1
	}
	return false
}

// Note writes down what this server decided. Refusals are rate-limited for each actor.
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
			l.log.Warn("cannot write the audit log; the other servers' have what changes something", "error", err)
		}
		l.lost += n
		return
	}
	if l.lost > 0 && l.notes.append(encode(api.AuditLine{Time: time.Now().UTC(), Actor: "drover", Action: missing,
		Node: l.node, Error: fmt.Sprintf("%d lines could not be written here", l.lost)})) == nil {
		l.lost = 0
	}
}

func encode(line api.AuditLine) []byte {
	text, _ := json.Marshal(line) // it has texts, numbers and a time, which always encode
	return append(text, '\n')
}

// decode reads a line; one that cannot be read says so.
func decode(text []byte) api.AuditLine {
	var line api.AuditLine
	if err := json.Unmarshal(text, &line); err != nil {
		return api.AuditLine{Action: missing, Error: fmt.Sprintf("a damaged line: %v", err)}
	}
	return line
}

// Read returns the newest lines that a request asks for, oldest first.
func (l *Log) Read(req api.AuditRequest) ([]api.AuditLine, error) {
	var out []api.AuditLine
	err := l.each(func(j *journal) error {
		texts, err := j.last(req.Tail, req.Since, func(text []byte) bool {
			return bytes.Contains(text, []byte(req.Actor)) && wanted(decode(text), req)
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
	out = append(out, slices.DeleteFunc(pending, func(line api.AuditLine) bool { return !wanted(line, req) })...)
	return Merge(req.Tail, out), nil
}

func wanted(line api.AuditLine, req api.AuditRequest) bool {
	return strings.Contains(line.Actor, req.Actor) && !line.Time.Before(req.Since)
}

// Merge puts what several servers say in order, and leaves out what they say alike. It returns the newest n lines.
func Merge(n int, all []api.AuditLine) []api.AuditLine {
	slices.SortStableFunc(all, func(a, b api.AuditLine) int { return a.Compare(b) })
	all = slices.CompactFunc(all, func(a, b api.AuditLine) bool { return a.Index > 0 && a.Compare(b) == 0 })
	return all[max(0, len(all)-n):]
}

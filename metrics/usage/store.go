package usage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// Every is the sampling interval.
	Every = 10 * time.Second
	// Fine is the minimum retention of raw samples.
	Fine = time.Hour
	// Step is the interval over which samples are aggregated for long-term storage.
	Step = 5 * time.Minute
	// Coarse is the minimum retention of aggregated samples.
	Coarse = 72 * time.Hour
)

// Store holds the usage history of one node.
type Store struct {
	dir string

	mu         sync.Mutex
	fine       tier
	coarse     tier
	step       time.Time             // start of the step being aggregated
	aggregates map[string]*aggregate // aggregates of that step, by series
}

// tier is a sequence of segment files with the same resolution.
type tier struct {
	name  string
	width int
	span  time.Duration // time covered by one file
	keep  int           // number of files to keep

	start time.Time // start time of the newest file
	file  *os.File  // newest file, open for appending; nil before the first sample
	codec *codec
}

// aggregate accumulates the samples of one series.
type aggregate struct {
	n          uint64
	total, max []uint64
}

// Open opens the history in dir, creating the directory if necessary.
func Open(dir string) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open usage history: %w", err)
	}
	s := &Store{
		dir: dir, aggregates: map[string]*aggregate{},
		fine:   tier{name: "fine-", width: fields, span: Fine, keep: 2},
		coarse: tier{name: "coarse-", width: 2 * fields, span: Coarse / 6, keep: 7},
	}
	var last time.Time
	if err := s.coarse.open(dir, func(f frame) { last = f.at }); err != nil {
		return nil, err
	}
	// Rebuild the step that was being aggregated when the agent stopped.
	err := s.fine.open(dir, func(f frame) {
		if f.at.Truncate(Step).After(last) {
			_ = s.accumulate(f) // a full disk must not stop the agent; later writes report it
		}
	})
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close closes the files.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Join(s.fine.close(), s.coarse.close())
}

// Add records one sample for each current series, keyed by series name.
func (s *Store) Add(at time.Time, uses map[string]Use) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := frame{at: at, rows: make(map[string][]uint64, len(uses))}
	for name, u := range uses {
		f.rows[name] = u.row()
	}
	return errors.Join(s.accumulate(f), s.fine.add(s.dir, f))
}

// accumulate adds a sample to its step. If the sample starts a new step, the previous one is written first.
func (s *Store) accumulate(f frame) error {
	var err error
	if step := f.at.Truncate(Step); !step.Equal(s.step) {
		if len(s.aggregates) > 0 {
			completed := frame{at: s.step, rows: make(map[string][]uint64, len(s.aggregates))}
			for name, agg := range s.aggregates {
				completed.rows[name] = agg.row()
			}
			err = s.coarse.add(s.dir, completed)
		}
		s.step, s.aggregates = step, map[string]*aggregate{}
	}
	for name, row := range f.rows {
		if s.aggregates[name] == nil {
			s.aggregates[name] = &aggregate{total: make([]uint64, fields), max: make([]uint64, fields)}
		}
		s.aggregates[name].add(row)
	}
	return err
}

func (a *aggregate) add(row []uint64) {
	a.n++
	for i, v := range row {
		a.total[i], a.max[i] = a.total[i]+v, max(a.max[i], v)
	}
}

// row returns the means followed by the maximums.
func (a *aggregate) row() []uint64 {
	out := make([]uint64, 0, 2*fields)
	for _, v := range a.total {
		out = append(out, rounded(v/a.n))
	}
	return append(out, a.max...)
}

// Read returns the history of the wanted series since the given time. It returns raw samples for up to about an hour,
// and aggregated steps for longer periods.
func (s *Store) Read(now, since time.Time, wanted func(name string) bool) (History, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := History{Step: Every, Series: map[string][]Point{}}
	t := &s.fine
	if now.Sub(since) > Fine+Step { // slack, so that a request for exactly one hour gets raw samples
		h.Step, t = Step, &s.coarse
	}
	starts, err := t.list(s.dir)
	for _, start := range starts {
		_, _, readErr := readSegment(t.path(s.dir, start), t.width, wanted, func(f frame) {
			if f.at.Before(since) || f.at.After(now.Add(Step)) {
				return
			}
			for name, row := range f.rows {
				p := Point{Time: f.at, Mean: useOf(row[:fields]), Max: useOf(row[len(row)-fields:])}
				h.Series[name] = append(h.Series[name], p)
			}
		})
		err = errors.Join(err, readErr)
	}
	return h, err
}

func (t *tier) path(dir string, start int64) string {
	return filepath.Join(dir, t.name+strconv.FormatInt(start, 10))
}

// list returns the start times of the tier's files, oldest first.
func (t *tier) list(dir string) ([]int64, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list usage history: %w", err)
	}
	var starts []int64
	for _, e := range entries {
		if text, ours := strings.CutPrefix(e.Name(), t.name); ours {
			if start, err := strconv.ParseInt(text, 10, 64); err == nil {
				starts = append(starts, start)
			}
		}
	}
	slices.Sort(starts)
	return starts, nil
}

// open reads all files and opens the newest for appending.
func (t *tier) open(dir string, each func(frame)) error {
	starts, err := t.list(dir)
	if err != nil {
		return err
	}
	for i, start := range starts {
		if i == len(starts)-1 {
			return t.resume(dir, start, each)
		}
		if _, _, err := readSegment(t.path(dir, start), t.width, nil, each); err != nil {
			return err
		}
	}
	return nil
}

// resume reads a file and opens it for appending, after truncating any incomplete frame at its end.
func (t *tier) resume(dir string, start int64, each func(frame)) error {
	codec, validLen, err := readSegment(t.path(dir, start), t.width, nil, each)
	if err != nil {
		return err
	}
	if err := os.Truncate(t.path(dir, start), validLen); err != nil {
		return fmt.Errorf("repair usage history: %w", err)
	}
	t.start, t.codec = time.Unix(start, 0), codec
	if t.file, err = os.OpenFile(t.path(dir, start), os.O_WRONLY|os.O_APPEND, 0); err != nil {
		return fmt.Errorf("open usage history: %w", err)
	}
	return nil
}

// add appends a frame. It starts a new file if the newest is full or the clock was set back before its start.
func (t *tier) add(dir string, f frame) error {
	if t.file == nil || f.at.Sub(t.start) >= t.span || f.at.Before(t.start) {
		if err := t.rotate(dir, f.at); err != nil {
			return err
		}
	}
	if _, err := t.file.Write(t.codec.encode(f)); err != nil {
		// A partial frame would make later frames unreadable, so repair the file next time.
		return errors.Join(fmt.Errorf("write usage history: %w", err), t.close())
	}
	return nil
}

// maxMisdated is the number of additional files that a tier keeps when the clock jumps.
const maxMisdated = 8

// rotate returns to the file that covers a time, or else starts one and deletes the oldest. Files that start in the
// future are counted separately, because either clock may be the wrong one.
func (t *tier) rotate(dir string, at time.Time) error {
	starts, err := t.list(dir)
	if err := errors.Join(err, t.close()); err != nil {
		return err
	}
	past, _ := slices.BinarySearch(starts, at.Unix()+1)
	if past > 0 && at.Sub(time.Unix(starts[past-1], 0)) < t.span {
		return t.resume(dir, starts[past-1], func(frame) {})
	}

	file, err := os.OpenFile(t.path(dir, at.Unix()), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o600)
	if err != nil {
		return fmt.Errorf("create usage history file: %w", err)
	}

	keep := t.keep - 1 // besides the new file
	if gap := at.Sub(t.start); gap < 0 || gap > t.span+2*Step {
		keep += maxMisdated
	}

	t.file, t.start, t.codec = file, at.Truncate(time.Second), newCodec(t.width)
	for i, start := range starts {
		if i < past-keep || i >= past+t.keep+maxMisdated {
			err = errors.Join(err, os.Remove(t.path(dir, start)))
		}
	}
	return err
}

func (t *tier) close() error {
	if t.file == nil {
		return nil
	}
	defer func() { t.file = nil }()
	if err := t.file.Close(); err != nil {
		return fmt.Errorf("close usage history: %w", err)
	}
	return nil
}

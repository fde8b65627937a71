package audit

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	keepFor = 90 * 24 * time.Hour
	// The sizes of the journals: changes and notes, refusals of known actors, and anonymous refusals.
	keepBytes, keepRefusedBytes, keepAnonymousBytes = 512 << 20, 256 << 20, 32 << 20

	fileBytes = 4 << 20 // after which a new file begins: few of them need be read for the newest lines
	// nameLayout is the name of a file: when it began.
	nameLayout = "20060102T150405.000000000Z"
	suffix     = ".jsonl"
)

// journal is a directory of files with one line per entry, oldest first.
type journal struct {
	dir  string
	keep int64    // bytes
	file *os.File // the newest; nil before the first line
	size int64
	day  string // on which it began
}

// openJournal goes on with the newest file. What a crash left of its last line goes.
func openJournal(dir string, keep int64) (*journal, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	j := &journal{dir: dir, keep: keep}
	names, err := j.files()
	if err != nil || len(names) == 0 {
		return j, err
	}
	newest := names[len(names)-1]
	text, err := os.ReadFile(filepath.Join(dir, newest))
	if err != nil {
		return nil, err
	}
	if j.file, err = os.OpenFile(filepath.Join(dir, newest), os.O_WRONLY|os.O_APPEND, 0o600); err != nil {
		return nil, err
	}
	j.size = int64(bytes.LastIndexByte(text, '\n') + 1)
	j.day = newest[:8]
	return j, j.file.Truncate(j.size)
}

// files are the names of the files, oldest first.
func (j *journal) files() ([]string, error) {
	entries, err := os.ReadDir(j.dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if _, err := time.Parse(nameLayout+suffix, e.Name()); err == nil {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)
	return names, nil
}

// append writes whole lines, or none of them.
func (j *journal) append(lines []byte) error {
	now := time.Now().UTC()
	if j.file == nil || j.size >= fileBytes || now.Format("20060102") != j.day {
		if err := j.turn(now); err != nil {
			return err
		}
	}
	if _, err := j.file.Write(lines); err != nil {
		if cut := j.file.Truncate(j.size); cut != nil {
			return fmt.Errorf("%w (and its beginning stays: %w)", err, cut)
		}
		return err
	}
	j.size += int64(len(lines))
	return nil
}

// turn begins a new file and removes old ones.
func (j *journal) turn(now time.Time) error {
	file, err := os.OpenFile(filepath.Join(j.dir, now.Format(nameLayout)+suffix),
		os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if j.file != nil {
		err = j.file.Close()
	}
	j.file, j.size, j.day = file, 0, now.Format("20060102")
	if err != nil {
		return err
	}
	return j.trim(now)
}

// trim removes the files that are too old, and the oldest of too many.
func (j *journal) trim(now time.Time) error {
	names, err := j.files()
	if err != nil {
		return err
	}
	var total int64
	for _, name := range slices.Backward(names) {
		info, err := os.Stat(filepath.Join(j.dir, name))
		if err != nil {
			return err
		}
		total += info.Size()
		if ended(name).Before(now.Add(-keepFor)) || total > j.keep {
			if err := os.Remove(filepath.Join(j.dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// ended is when a file had its last line at the latest.
func ended(name string) time.Time {
	began, _ := time.Parse(nameLayout, strings.TrimSuffix(name, suffix)) // files lists no others
	return began.Add(24 * time.Hour)
}

// last returns the newest lines that match, at most n, oldest first. It reads no file that ended before since.
func (j *journal) last(n int, since time.Time, match func(line []byte) bool) ([][]byte, error) {
	names, err := j.files()
	if err != nil {
		return nil, err
	}
	var found [][]byte
	for _, name := range slices.Backward(names) {
		if len(found) >= n || ended(name).Before(since) {
			break
		}
		text, err := os.ReadFile(filepath.Join(j.dir, name))
		if os.IsNotExist(err) {
			break // it was just removed, and so were those before it
		}
		if err != nil {
			return nil, err
		}
		var here [][]byte
		for line := range bytes.Lines(text) {
			if bytes.HasSuffix(line, []byte("\n")) && match(line) {
				here = append(here, line)
			}
		}
		found = append(here, found...)
	}
	return found[max(0, len(found)-n):], nil
}

func (j *journal) sync() error {
	if j.file == nil {
		return nil
	}
	return j.file.Sync()
}

func (j *journal) close() error {
	if j.file == nil {
		return nil
	}
	return j.file.Close()
}

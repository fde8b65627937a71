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
	// Size limits of the changes and notes journals, the refused journal, and the anonymous journal.
	maxBytes          = 512 << 20
	maxRefusedBytes   = 256 << 20
	maxAnonymousBytes = 32 << 20

	maxFileBytes = 4 << 20 // rotation size; small files keep reading the newest lines cheap
	// nameLayout formats a file's creation time as its name.
	nameLayout = "20060102T150405.000000000Z"
	suffix     = ".jsonl"
)

// journal is a directory of files with one line per entry, oldest first.
type journal struct {
	dir     string
	maxSize int64    // size limit in bytes
	file    *os.File // the newest file; nil before the first line
	size    int64
	day     string // day on which file was created
}

// openJournal opens a journal for appending to its newest file. It truncates a partial last line left by a crash.
func openJournal(dir string, maxSize int64) (*journal, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	j := &journal{dir: dir, maxSize: maxSize}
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

// files returns the names of the journal's files, oldest first.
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

// probe writes a block and removes it again. Readers and openJournal ignore it, because it is an incomplete line.
func (j *journal) probe() error {
	const blockSize = 4096
	if err := j.append(bytes.Repeat([]byte{' '}, blockSize)); err != nil {
		return err
	}

	if err := j.file.Truncate(j.size - blockSize); err != nil {
		return err
	}
	j.size -= blockSize
	return nil
}

// append writes all of the lines or none of them.
func (j *journal) append(lines []byte) error {
	now := time.Now().UTC()
	if j.file == nil || j.size >= maxFileBytes || now.Format("20060102") != j.day {
		if err := j.rotate(now); err != nil {
			return err
		}
	}
	if _, err := j.file.Write(lines); err != nil {
		if truncErr := j.file.Truncate(j.size); truncErr != nil {
			return fmt.Errorf("%w (the partial write could not be removed: %w)", err, truncErr)
		}
		return err
	}
	j.size += int64(len(lines))
	return nil
}

// rotate starts a new file and prunes old ones.
func (j *journal) rotate(now time.Time) error {
	created := now
	if j.file != nil { // names order the files, so they must increase even if the clock does not
		if previous := createdAt(filepath.Base(j.file.Name())); !created.After(previous) {
			created = previous.Add(time.Nanosecond)
		}
	}

	file, err := os.OpenFile(filepath.Join(j.dir, created.Format(nameLayout)+suffix),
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
	return j.prune()
}

// prune removes the files that exceed the size limit, oldest first.
func (j *journal) prune() error {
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
		if total > j.maxSize {
			if err := os.Remove(filepath.Join(j.dir, name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// latestWrite returns the latest time at which the named file can have been written.
func latestWrite(name string) time.Time { return createdAt(name).Add(24 * time.Hour) }

func createdAt(name string) time.Time {
	created, _ := time.Parse(nameLayout, strings.TrimSuffix(name, suffix)) // files returns only valid names
	return created
}

// last returns up to n of the newest matching lines, oldest first. It skips files last written before since.
func (j *journal) last(n int, since time.Time, match func(line []byte) bool) ([][]byte, error) {
	names, err := j.files()
	if err != nil {
		return nil, err
	}
	var found [][]byte
	for _, name := range slices.Backward(names) {
		if len(found) >= n || latestWrite(name).Before(since) {
			break
		}
		text, err := os.ReadFile(filepath.Join(j.dir, name))
		if os.IsNotExist(err) {
			break // just pruned, and so were all older files
		}
		if err != nil {
			return nil, err
		}
		var matches [][]byte
		for line := range bytes.Lines(text) {
			if bytes.HasSuffix(line, []byte("\n")) && match(line) {
				matches = append(matches, line)
			}
		}
		found = append(matches, found...)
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

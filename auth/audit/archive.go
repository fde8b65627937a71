package audit

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/atomicfile"
)

// An archive is a series of gzip members, one for each file, that are named after their journals. A file that has not
// changed yields the same bytes, so a backup does not upload it again, and zcat prints all lines.

// Export writes the log as an archive.
func (l *Log) Export(w io.Writer) error {
	zw, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
	return l.each(func(j *journal) error {
		return j.eachFile(func(text []byte) error {
			zw.Reset(w)
			zw.Name = filepath.Base(j.dir)
			_, err := zw.Write(text)
			return errors.Join(err, zw.Close())
		})
	})
}

// eachFile calls f with the complete lines of each file, oldest first.
func (j *journal) eachFile(f func(text []byte) error) error {
	names, err := j.files()
	if err != nil {
		return err
	}

	for _, name := range names {
		text, err := os.ReadFile(filepath.Join(j.dir, name))
		if errors.Is(err, fs.ErrNotExist) { // just pruned
			continue
		}
		if err == nil {
			err = f(text[:bytes.LastIndexByte(text, '\n')+1])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Import merges archives into the log in dir, which must not be open. Lines that the log or several archives have are
// stored once, so an interrupted import can be repeated. It keeps what precedes the damage in an archive.
func Import(dir string, archives ...[]byte) error {
	staging := filepath.Join(dir, "import")
	if err := os.RemoveAll(staging); err != nil {
		return err
	}
	defer os.RemoveAll(staging) // the next import removes what is left

	var errs []error
	for _, archive := range archives {
		errs = append(errs, unpack(archive, staging))
	}
	for name, maxSize := range sizeLimits() {
		j := &journal{dir: filepath.Join(dir, name), maxSize: maxSize}
		errs = append(errs, j.merge(filepath.Join(staging, name)))
	}

	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("import the audit log: %w", err)
	}
	return nil
}

// sizeLimits returns the size limit of each journal, by its name.
func sizeLimits() map[string]int64 {
	return map[string]int64{
		"changes": maxBytes, "notes": maxBytes, "refused": maxRefusedBytes, "anonymous": maxAnonymousBytes,
	}
}

// unpack stages the lines of an archive, in a directory for each journal.
func unpack(archive []byte, staging string) error {
	r := bufio.NewReader(bytes.NewReader(archive))
	var zr gzip.Reader
	for {
		if err := zr.Reset(r); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		zr.Multistream(false)

		if sizeLimits()[zr.Name] == 0 {
			return fmt.Errorf("the archive has an unknown journal %.40q", zr.Name)
		}
		text, err := io.ReadAll(&zr)
		if err == nil {
			err = stage(filepath.Join(staging, zr.Name), text)
		}
		if err != nil {
			return err
		}
	}
}

// stage appends each line to a file for its day, so that sorting needs only one day in memory.
func stage(dir string, text []byte) error {
	days := map[string][]byte{}
	for line := range bytes.Lines(text) {
		day := decode(line).Time.UTC().Format(time.DateOnly)
		days[day] = append(days[day], line...)
	}

	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for day, lines := range days {
		f, err := os.OpenFile(filepath.Join(dir, day), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		_, err = f.Write(lines)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// merge rewrites the journal with its own lines and the staged ones. It removes the former files last.
func (j *journal) merge(staged string) error {
	if err := errors.Join(os.MkdirAll(j.dir, 0o700), os.MkdirAll(staged, 0o700)); err != nil {
		return err
	}
	former, err := j.files()
	if err != nil {
		return err
	}
	if err := j.eachFile(func(text []byte) error { return stage(staged, text) }); err != nil {
		return err
	}

	days, err := os.ReadDir(staged)
	if err != nil {
		return err
	}
	for _, day := range days {
		text, err := os.ReadFile(filepath.Join(staged, day.Name()))
		if err == nil {
			err = j.addFiles(sortedLines(text))
		}
		if err != nil {
			return err
		}
	}

	for _, name := range former {
		if err := os.Remove(filepath.Join(j.dir, name)); err != nil {
			return err
		}
	}
	return j.prune()
}

// storedLine is a line with its text.
type storedLine struct {
	api.AuditLine
	text []byte
}

// sortedLines returns the distinct lines of text, oldest first.
func sortedLines(text []byte) (lines []storedLine) {
	for line := range bytes.Lines(text) {
		lines = append(lines, storedLine{decode(line), line})
	}

	slices.SortFunc(lines, func(a, b storedLine) int {
		return cmp.Or(a.Compare(b.AuditLine), bytes.Compare(a.text, b.text))
	})
	return slices.CompactFunc(lines, func(a, b storedLine) bool { return bytes.Equal(a.text, b.text) })
}

// addFiles writes the sorted lines of one day to new files, each named after the time of its first line.
func (j *journal) addFiles(lines []storedLine) error {
	for len(lines) > 0 {
		path := j.unusedPath(lines[0].Time)
		var text []byte
		for len(lines) > 0 && len(text) < maxFileBytes {
			text, lines = append(text, lines[0].text...), lines[1:]
		}

		if err := atomicfile.Write(path, text, atomicfile.Options{Sync: true}); err != nil {
			return err
		}
	}
	return nil
}

func (j *journal) unusedPath(created time.Time) string {
	for ; ; created = created.Add(time.Nanosecond) {
		path := filepath.Join(j.dir, created.UTC().Format(nameLayout)+suffix)
		if _, err := os.Lstat(path); err != nil { // writing reports any other error
			return path
		}
	}
}

// Union appends the lines of another server that lines lacks. A restored server has copies of the others' lines.
func Union(lines, other []api.AuditLine) []api.AuditLine {
	have := map[api.AuditLine]bool{}
	for _, line := range lines {
		have[line] = true
	}

	for _, line := range other {
		if !have[line] {
			lines = append(lines, line)
		}
	}
	return lines
}

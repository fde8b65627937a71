package proxy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/drover-io/drover/internal/pause"
)

const (
	// followInterval is how often a followed access log is polled.
	followInterval = 250 * time.Millisecond
	// firstSpan is how many bytes at the end of the log are read first. Most callers want only a few lines.
	firstSpan = 1 << 20
)

// Lines selects lines of an access log.
type Lines struct {
	Namespace string // "" matches all
	Service   string // "" matches all
	Status    string // such as 404 or 5xx; "" matches all
	Last      int    // the maximum number of existing lines
	Follow    bool   // also return lines as they are appended
}

// Read copies the selected lines from file to w, with one Write per line. If Follow is set, it continues until ctx is
// canceled.
func (l Lines) Read(ctx context.Context, file *os.File, w io.Writer) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	size := info.Size()
	var found [][]byte
	offset := size
	for span := int64(firstSpan); l.Last > 0 && len(found) < l.Last; span *= 8 {
		from := max(0, size-span)
		if found, offset, err = l.readRange(file, from, size); err != nil {
			return err
		}
		if from == 0 || span > maxLogSize+logTrimSlack {
			break // the whole log has been read
		}
	}
	for err == nil {
		for _, line := range found[max(0, len(found)-l.Last):] {
			if _, err := w.Write(line); err != nil {
				return err
			}
		}
		if !l.Follow {
			return nil
		}
		if err := pause.For(ctx, followInterval); err != nil {
			return err
		}
		if info, err = file.Stat(); err != nil || info.Size() == offset {
			found = nil
			continue
		}
		if info.Size() < offset {
			offset = 0 // the log was truncated
		}
		found, offset, err = l.readRange(file, offset, info.Size())
		l.Last = len(found)
	}
	return err
}

// readRange returns the matching lines in a range of the file, and the offset after the last complete line. It skips a
// partial line at the start of the range.
func (l Lines) readRange(file *os.File, from, to int64) (found [][]byte, end int64, err error) {
	in := bufio.NewReader(io.NewSectionReader(file, from, to-from))
	for end = from; ; {
		line, err := in.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return found, end, nil // the rest is still being written
		}
		if err != nil {
			return nil, 0, err
		}
		end += int64(len(line))
		if line = bytes.TrimLeft(line, "\x00"); l.matches(line) { // the trimmed part reads as zeros
			found = append(found, line)
		}
	}
}

// matches reports whether a line is selected. Partial lines never are.
func (l Lines) matches(line []byte) bool {
	var entry struct {
		Namespace, Service string
		Status             int
		Lost               int
	}
	if json.Unmarshal(line, &entry) != nil {
		return false
	}
	return entry.Lost > 0 || (l.Namespace == "" || l.Namespace == entry.Namespace) &&
		(l.Service == "" || l.Service == entry.Service) && hasStatus(l.Status, entry.Status)
}

// hasStatus reports whether a status matches a pattern such as 404 or 4xx.
func hasStatus(pattern string, status int) bool {
	digits, group := strings.CutSuffix(pattern, "xx")
	if group {
		status /= 100
	}
	return pattern == "" || digits == strconv.Itoa(status)
}

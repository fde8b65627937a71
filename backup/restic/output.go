package restic

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"unicode"

	"github.com/drover-io/drover/internal/errs"
)

const (
	maxLine     = 64 << 10
	maxReported = 3 // lines in an error

	exitFailed     = 1
	exitIncomplete = 3
)

// exitCauses has the exit codes of restic 0.17.1 and later.
var exitCauses = map[int]error{10: ErrNoRepository, 11: ErrLocked, 12: ErrPassword}

// textCauses has the failures for which restic, or its version 0.14, offers no code.
var textCauses = []struct {
	text  string
	cause error
}{
	{"wrong password or no key found", ErrPassword},
	{"<config/> does not exist", ErrNoRepository},
	{"repository is already locked", ErrLocked},
	{"no space left on device", ErrNoSpace},
	{"ciphertext verification failed", ErrDamaged},
	{"invalid data returned", ErrDamaged},
}

// message is a line of restic's JSON output.
type message struct {
	Type string `json:"message_type"`

	Total    int64 `json:"total_bytes"`
	Done     int64 `json:"bytes_done"`
	Restored int64 `json:"bytes_restored"`

	Snapshot  string `json:"snapshot_id"`
	Processed int64  `json:"total_bytes_processed"`
	Added     int64  `json:"data_added"`
	Packed    int64  `json:"data_added_packed"`

	Message, During, Item string
	Error                 struct {
		Message string
		Err     syscall.Errno // before 0.17
	}
}

func (m message) String() string {
	text := cmp.Or(m.Message, m.Error.Message)
	if text == "" && m.Error.Err != 0 {
		return m.Item + ": " + m.Error.Err.Error()
	}
	return cmp.Or(text, m.Item)
}

// lineWriter passes on each line, cut to maxLine.
type lineWriter struct {
	line    func([]byte)
	pending []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		w.pending = append(w.pending, part[:min(len(part), maxLine-len(w.pending))]...)
		if part[len(part)-1] == '\n' {
			// Version 0.14 clears the line even if it has no terminal.
			w.line(bytes.TrimPrefix(bytes.TrimSpace(w.pending), []byte("\x1b[2K")))
			w.pending = w.pending[:0]
		}
	}
	return len(p), nil
}

// report collects restic's standard error.
type report struct {
	excuse          func(message) bool
	lines           []string // the first ones, or the fatal one in the last place
	cause           error
	excused, failed int // files

	noData  bool // see command
	counted int  // with noData, the number of errors that restic states at its end
}

func (r *report) add(line []byte) {
	if r.noData && r.countRefusedWrite(line) {
		return
	}

	text := string(line)
	if bytes.HasPrefix(line, []byte("{")) {
		var m message
		err := json.Unmarshal(line, &m)
		if err == nil && m.Type == "error" && r.excuse != nil && r.excuse(m) {
			r.excused++
			return
		}
		if m.Type != "exit_error" {
			r.failed++
		}
		text = cmp.Or(m.String(), text)
	}

	for _, known := range textCauses {
		if r.cause == nil && strings.Contains(text, known.text) {
			r.cause = known.cause
		}
	}

	text, fatal := strings.CutPrefix(text, "Fatal: ")
	text = fmt.Sprintf("%.250s", strings.Join(strings.FieldsFunc(text, unicode.IsControl), " "))
	wanted := fatal || len(r.lines) < maxReported
	if wanted && text != "" && !slices.Contains(r.lines, text) {
		r.lines = append(r.lines[:min(len(r.lines), maxReported-1)], text)
	}
}

// countRefusedWrite reports whether a line is an error that command.noData causes. Version 0.14 has no JSON for them.
func (r *report) countRefusedWrite(line []byte) bool {
	if bytes.HasSuffix(line, []byte(": "+syscall.EFBIG.Error())) {
		r.excused++
		return true
	}
	_, _ = fmt.Sscanf(string(line), "Fatal: There were %d errors", &r.counted) // other lines leave it unchanged
	return false
}

// result returns the error for an exit code. fallback is the cause of an ordinary failure, and may be nil.
func (r *report) result(code int, fallback error) error {
	cause := errs.First(exitCauses[code], r.cause)
	switch code {
	case exitFailed:
		if r.counted > 0 && r.counted == r.excused {
			return nil
		}
		cause = errs.First(cause, fallback)
	case exitIncomplete:
		if r.failed == 0 && r.excused > 0 {
			return nil
		}
		cause = ErrIncomplete
	}

	text := cmp.Or(strings.Join(r.lines, "; "), fmt.Sprintf("exit status %d", code))
	if cause == nil {
		return errors.New(text)
	}
	return fmt.Errorf("%w: %s", cause, text)
}

package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// Limits of a CrashTail. Longer data is truncated, like everything that nodes report.
const (
	MaxCrashLines = 20      // for stdout and stderr combined
	MaxCrashBytes = 2 << 10 // for stdout and stderr combined, including newlines
	MaxCrashTails = 4       // per allocation; the most recent failures are kept

	maxCrashLine   = 512 // bytes
	maxCrashReason = 256 // bytes
)

// CrashTail records how a task last failed and the last output of that run. It stays with the allocation when the task
// restarts, and outlives the node and its log files.
type CrashTail struct {
	Time     int64 // exit time on the node's wall clock, in nanoseconds; for display only
	Reason   string
	ExitCode int  `json:",omitempty"`
	Signal   int  `json:",omitempty"`
	OOM      bool `json:",omitempty"`
	Unknown  bool `json:",omitempty"` // the exit code was lost
	// Stderr and Stdout hold the last lines of output, oldest first, without terminal control sequences.
	Stderr []string `json:",omitempty"`
	Stdout []string `json:",omitempty"`
}

// Bound returns a copy of the tail that is truncated to the limits. It keeps the last lines. If both streams exceed
// their share, stderr gets three quarters of the space. Bound is idempotent.
func (c *CrashTail) Bound() *CrashTail {
	if c == nil {
		return nil
	}
	out := *c
	out.Reason = truncate(sanitize(c.Reason), maxCrashReason)
	lines, size := MaxCrashLines, MaxCrashBytes
	if len(c.Stdout) > 0 {
		_, spareLines, spareBytes := lastLines(c.Stdout, MaxCrashLines/4, MaxCrashBytes/4)
		lines, size = lines*3/4+spareLines, size*3/4+spareBytes
	}
	var restLines, restBytes int
	out.Stderr, restLines, restBytes = lastLines(c.Stderr, lines, size)
	if len(c.Stdout) > 0 {
		out.Stdout, _, _ = lastLines(c.Stdout, restLines+MaxCrashLines-lines, restBytes+MaxCrashBytes-size)
	}
	return &out
}

// lastLines sanitizes and truncates each line, and returns the last ones that fit into the given number of lines and
// bytes. It also returns the unused part of both limits.
func lastLines(in []string, lines, size int) (out []string, restLines, restBytes int) {
	for _, line := range slices.Backward(in) {
		line = truncateLine(sanitize(line), maxCrashLine)
		if lines == 0 || len(line)+1 > size {
			break
		}
		lines, size = lines-1, size-len(line)-1
		out = append(out, line)
	}
	slices.Reverse(out)
	return out, lines, size
}

// truncateLine shortens a line to limit bytes and marks the cut with an ellipsis.
func truncateLine(s string, limit int) string {
	const ellipsis = "…"
	if len(s) <= limit {
		return s
	}
	return truncate(s, limit-len(ellipsis)) + ellipsis
}

// PlainText returns s without terminal control sequences, truncated to limit bytes. Line breaks are preserved.
func PlainText(s string, limit int) string {
	lines := strings.Split(strings.ReplaceAll(truncate(s, limit), "\r\n", "\n"), "\n")
	for i, line := range lines {
		lines[i] = sanitize(line)
	}
	return truncate(strings.Join(lines, "\n"), limit) // U+FFFD may be longer than what it replaces
}

// sanitize makes text safe to print on a terminal. It removes escape sequences, and replaces invalid UTF-8 and control,
// bidirectional and invisible characters with U+FFFD. The characters are listed here because the tables of package
// unicode change between Go versions, and every server must store the same bytes.
func sanitize(s string) string {
	if !strings.ContainsFunc(s, isUnsafeRune) && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for len(s) > 0 {
		if n := escapeSequenceLen(s); n > 0 {
			s = s[n:]
			continue
		}
		r, n := utf8.DecodeRuneInString(s)
		if isUnsafeRune(r) {
			r = utf8.RuneError
		}
		b.WriteRune(r)
		s = s[n:]
	}
	return b.String()
}

func isUnsafeRune(r rune) bool {
	switch {
	case r == '\t':
		return false
	case r < ' ', r >= 0x7f && r < 0xa0, r == 0xad, r == 0x61c, r == 0xfeff:
		return true
	case r >= 0x200b && r <= 0x200f, r >= 0x2028 && r <= 0x202e, r >= 0x2060 && r <= 0x206f, r >= 0xfff9 && r <= 0xfffb:
		return true
	case r >= 0xe0000 && r <= 0xe007f:
		return true
	}
	return false
}

// escapeSequenceLen returns the length of the ECMA-48 control sequence at the start of s, or 0 if there is none. It
// recognizes CSI (ESC [) and OSC (ESC ]) sequences.
func escapeSequenceLen(s string) int {
	if len(s) < 2 || s[0] != 0x1b {
		return 0
	}
	switch s[1] {
	case '[':
		n := 2
		for n < len(s) && s[n] >= 0x20 && s[n] <= 0x3f {
			n++
		}
		if n < len(s) && s[n] >= 0x40 && s[n] <= 0x7e {
			return n + 1
		}
	case ']':
		n := 2
		for n < len(s) && s[n] >= 0x20 {
			n++
		}
		switch {
		case strings.HasPrefix(s[n:], "\x07"):
			return n + 1
		case strings.HasPrefix(s[n:], "\x1b\\"):
			return n + 2
		}
	}
	return 0
}

// BoundCrashTails keeps the MaxCrashTails most recent crash tails and truncates each to its limits. It modifies the map
// in place, so the map must not be shared.
func BoundCrashTails(tasks map[string]TaskState) {
	var names []string
	for name, ts := range tasks {
		if ts.Crash != nil {
			ts.Crash = ts.Crash.Bound()
			tasks[name] = ts
			names = append(names, name)
		}
	}
	if len(names) <= MaxCrashTails {
		return
	}
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(tasks[b].Crash.Time, tasks[a].Crash.Time), cmp.Compare(a, b))
	})
	for _, name := range names[MaxCrashTails:] {
		ts := tasks[name]
		ts.Crash = nil
		tasks[name] = ts
	}
}

// WithoutCrashTails returns a copy of the task states without crash tails, or the map itself if it has none.
func WithoutCrashTails(tasks map[string]TaskState) map[string]TaskState {
	var out map[string]TaskState
	for name, ts := range tasks {
		if ts.Crash == nil {
			continue
		}
		if out == nil {
			out = maps.Clone(tasks)
		}
		ts.Crash = nil
		out[name] = ts
	}
	if out == nil {
		return tasks
	}
	return out
}

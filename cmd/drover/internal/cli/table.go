package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
	"uuid"

	"github.com/drover-io/drover/internal/termtext"
)

// Screen is a writer for human-readable output that knows the capabilities of the terminal. App.Out is a Screen
// once the flags are parsed.
type Screen struct {
	io.Writer
	terminal      bool
	Width         int  // columns of the terminal; 0 means no limit
	color         bool // whether to use colors
	absoluteTimes bool // output is not redrawn, so show times instead of ages

	keep *printed // if not nil, receives results instead of the Writer
}

// ANSI colors.
const (
	colorRed    = "31"
	colorGreen  = "32"
	colorYellow = "33"
	ColorBold   = "1"
)

// Colorize colors text if w supports colors.
func Colorize(w io.Writer, code, text string) string {
	if s, ok := w.(*Screen); !ok || !s.color || code == "" || text == "" {
		return text
	}
	return termtext.Control("\033["+code+"m") + text + termtext.Control("\033[0m")
}

// Header returns the header of a column or field that has a clearer title on a terminal. Scripts get the stable one.
func Header(w io.Writer, stable, title string) string {
	if s, ok := w.(*Screen); ok && s.terminal && title != "" {
		return title
	}
	return stable
}

// statusColumns lists the columns whose cells are colored.
const statusColumns = "|Status|State|Client Status|Eligibility|Healthy|Desired|"

// statusColor returns the color of a status, or "" if it has none.
func statusColor(cell string) string {
	word, _, _ := strings.Cut(cell, " ")
	switch word {
	case "running", "ready", "alive", "complete", "successful", "healthy", "leader":
		return colorGreen
	case "pending", "initializing", "unknown", "disconnected", "suspect", "ineligible", "blocked", "paused":
		return colorYellow
	case "failed", "lost", "down", "dead", "unhealthy":
		return colorRed
	}
	return ""
}

const (
	columnGap = 2
	// minColumnWidth is the minimum width of a truncated column.
	minColumnWidth = 12
)

// WriteTable prints rows in aligned columns. The column names in header are separated by "|". On a narrow terminal,
// the widest columns are truncated.
func WriteTable(w io.Writer, header string, rows [][]string) error {
	headers := strings.Split(header, "|")
	widths := make([]int, len(headers))
	for i, h := range headers {
		widths[i] = utf8.RuneCountInString(h)
	}
	clean := make([][]string, len(rows))
	for i, r := range rows {
		clean[i] = make([]string, len(headers))
		for j := range headers {
			if j < len(r) {
				clean[i][j] = OneLine(r[j])
				widths[j] = max(widths[j], utf8.RuneCountInString(clean[i][j]))
			}
		}
	}
	if s, ok := w.(*Screen); ok && s.Width > 0 {
		shrinkColumns(headers, widths, clean, s.Width)
	}
	line := func(cells []string, color func(i int) string) error {
		var b strings.Builder
		for i, cell := range cells {
			cell = Truncate(cell, widths[i])
			gap := widths[i] - utf8.RuneCountInString(cell) + columnGap
			b.WriteString(Colorize(w, color(i), cell))
			if i < len(cells)-1 {
				b.WriteString(strings.Repeat(" ", gap))
			}
		}
		_, err := fmt.Fprintln(w, strings.TrimRight(b.String(), " "))
		return err
	}
	if err := line(headers, func(int) string { return ColorBold }); err != nil {
		return err
	}
	for _, r := range clean {
		if err := line(r, func(i int) string { return cellColor(headers[i], r[i]) }); err != nil {
			return err
		}
	}
	return nil
}

func cellColor(head, cell string) string {
	if !strings.Contains(statusColumns, "|"+head+"|") {
		return ""
	}
	return statusColor(cell)
}

// readableColumnWidth is the width to which columns may be truncated before any column is dropped.
const readableColumnWidth = 16

// dropColumns removes columns, highest drop order first, until the rest fit within limit at a readable width.
func dropColumns(headers []string, rows [][]string, dropOrder []int, limit int) ([]string, [][]string) {
	for {
		total, drop := -columnGap, 0
		for i, head := range headers {
			width := utf8.RuneCountInString(head)
			readable := readableColumnWidth
			if head == "Condition" { // its end matters most, as in "serving v3; v4 failed"
				readable *= 2
			}
			for _, r := range rows {
				width = max(width, minCellWidth(r[i], readable))
			}
			total += width + columnGap
			if dropOrder[i] > dropOrder[drop] {
				drop = i
			}
		}
		if total <= limit || dropOrder[drop] == 0 {
			return headers, rows
		}
		headers = slices.Delete(headers, drop, drop+1)
		dropOrder = slices.Delete(dropOrder, drop, drop+1)
		for i := range rows {
			rows[i] = slices.Delete(rows[i], drop, drop+1)
		}
	}
}

// shrinkColumns narrows the widest columns, down to minColumnWidth, until the table fits. Headers and full IDs are
// never truncated.
func shrinkColumns(headers []string, widths []int, rows [][]string, limit int) {
	total := columnGap * (len(widths) - 1)
	minWidths := make([]int, len(widths))
	for i, n := range widths {
		total += n
		minWidths[i] = utf8.RuneCountInString(headers[i])
		for _, r := range rows {
			minWidths[i] = max(minWidths[i], minCellWidth(r[i], minColumnWidth))
		}
	}
	for total > limit {
		widest := -1
		for i, n := range widths {
			if n > max(minWidths[i], minColumnWidth) && (widest < 0 || n > widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			return
		}
		widths[widest]--
		total--
	}
}

// minCellWidth returns the width to which cell may be truncated. Full IDs and timestamps are useless when truncated, so
// they keep their width.
func minCellWidth(cell string, limit int) int {
	_, timeErr := time.Parse(time.RFC3339, cell)
	_, idErr := uuid.Parse(cell)
	if timeErr == nil || idErr == nil {
		return len(cell)
	}
	return min(utf8.RuneCountInString(cell), limit)
}

// Truncate shortens s to at most width characters.
func Truncate(s string, width int) string {
	if utf8.RuneCountInString(s) <= width {
		return s
	}
	return string([]rune(s)[:max(0, width-1)]) + "…"
}

// OneLine removes control characters, so that text from jobs and tasks cannot break a row or control the terminal.
func OneLine(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t' || r == '\r':
			return ' '
		case termtext.Unsafe(r):
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

// WriteKeyValues prints aligned "name = value" lines.
func WriteKeyValues(w io.Writer, pairs ...string) error {
	width := 0
	for i := 0; i < len(pairs); i += 2 {
		width = max(width, len(pairs[i]))
	}
	for i := 0; i+1 < len(pairs); i += 2 {
		value := OneLine(pairs[i+1])
		if _, err := fmt.Fprintf(w, "%-*s = %s\n",
			width, pairs[i], Colorize(w, cellColor(pairs[i], value), value)); err != nil {
			return err
		}
	}
	return nil
}

// Age formats a time in Unix nanoseconds relative to now, or as an absolute time if the output stays on the screen.
func Age(w io.Writer, ns int64, now time.Time) string {
	if s, ok := w.(*Screen); ok && s.absoluteTimes {
		return Time(ns)
	}
	return Ago(ns, now)
}

package job

import (
	"fmt"
	"io"
	"strings"

	"github.com/drover-io/drover/state"
)

// writeDiff prints the changes to a job, followed by a blank line if there are any.
func writeDiff(w io.Writer, diff []state.DiffLine) {
	writeDiffLines(w, diff)
	if len(diff) > 0 {
		fmt.Fprintln(w)
	}
}

func writeDiffLines(w io.Writer, diff []state.DiffLine) {
	oneLine := strings.NewReplacer("\n", `\n`, "\r", `\r`) // templates and scripts span several lines
	for _, d := range diff {
		d.Old, d.New = oneLine.Replace(d.Old), oneLine.Replace(d.New)
		image := imageDiff(d)
		switch {
		case image != "" && d.Old != "" && d.New != "":
			fmt.Fprintf(w, "~ %s: %s\n", d.Path, image)
		case d.Old == "":
			fmt.Fprintf(w, "+ %s: %s\n", d.Path, truncateValue(d.New))
		case d.New == "":
			fmt.Fprintf(w, "- %s: %s\n", d.Path, truncateValue(d.Old))
		default:
			old, updated := trimToDifference(d.Old, d.New)
			fmt.Fprintf(w, "~ %s: %s => %s\n", d.Path, old, updated)
		}
	}
}

const (
	maxValueLen = 80 // longest value that is shown in full, in characters
	diffContext = 16 // characters shown on each side of a difference
)

// truncateValue shortens s to maxValueLen characters and appends an ellipsis if it is longer.
func truncateValue(s string) string {
	if r := []rune(s); len(r) > maxValueLen {
		return string(r[:maxValueLen]) + "…"
	}
	return s
}

// trimToDifference shortens two values to the part in which they differ, if either value is long.
func trimToDifference(old, updated string) (string, string) {
	a, b := []rune(old), []rune(updated)
	if len(a) <= maxValueLen && len(b) <= maxValueLen {
		return old, updated
	}
	prefixLen := 0
	for prefixLen < min(len(a), len(b)) && a[prefixLen] == b[prefixLen] {
		prefixLen++
	}
	suffixLen := 0
	for suffixLen < min(len(a), len(b))-prefixLen && a[len(a)-1-suffixLen] == b[len(b)-1-suffixLen] {
		suffixLen++
	}
	part := func(r []rune) string {
		start := max(0, prefixLen-diffContext)
		end := min(len(r), len(r)-suffixLen+diffContext)
		text := string(r[start:end])
		if end-start > 2*maxValueLen {
			text = truncateValue(text)
		}
		if start > 0 {
			text = "…" + text
		}
		if end < len(r) {
			text += "…"
		}
		return text
	}
	return part(a), part(b)
}

package job

import (
	"fmt"
	"io"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
)

// WritePlanned prints the settings that a plan for the parsed files changes.
func (f *FileOptions) WritePlanned(w io.Writer, indent string, plan *api.JobPlanResponse) {
	if plan.JobModifyIndex > 0 {
		writeChanges(w, indent, f.hideSensitive(plan.Settings))
	}
}

func writeChanges(w io.Writer, indent string, changes []deploy.Change) {
	oneLine := strings.NewReplacer("\n", `\n`, "\r", `\r`) // templates and scripts span several lines
	for _, c := range changes {
		c.Old, c.New = oneLine.Replace(c.Old), oneLine.Replace(c.New)
		sign, text := "~", imageDiff(c)
		switch {
		case c.Old == "" && c.New == "":
			text, c.Note = c.Note, ""
		case c.Old == "":
			sign, text = "+", truncateValue(c.New)
		case c.New == "":
			sign, text = "-", truncateValue(c.Old)
		case text == "":
			old, updated := trimToDifference(c.Old, c.New)
			text = old + " => " + updated
		}

		if c.Note != "" {
			text += "; " + c.Note
		}
		fmt.Fprintf(w, "%s%s %s: %s\n", indent, sign, c.Setting, text)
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

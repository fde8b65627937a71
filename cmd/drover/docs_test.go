package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestManualPages checks that angle brackets, asterisks and tables survive the conversion through Markdown.
func TestManualPages(t *testing.T) {
	dir := t.TempDir()
	if code := run(t.Context(), []string{"docs", "man", dir}, nil, io.Discard, io.Discard); code != 0 {
		t.Fatalf("exit %d", code)
	}
	for page, want := range map[string]string{
		"drover-job-wait.1": "drover job wait <job>", "drover-apply.1": `(*\&.hcl, *\&.nomad, *\&.json)`,
		"drover-agent.1":   "leave_on_interrupt",
		"drover-job-run.1": ".EX\n  0  all allocations",
	} {
		text, err := os.ReadFile(filepath.Join(dir, page))
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s: %q is missing (%v):\n%s", page, want, err, text)
		}
	}
}

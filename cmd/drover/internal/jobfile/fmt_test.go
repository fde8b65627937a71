package jobfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// TestFmtKeepsLineEndings checks that formatting converts a file to UTF-8 and preserves its line endings.
func TestFmtKeepsLineEndings(t *testing.T) {
	const want = "job \"x\" {\n  priority = 5\n}\n"
	for data, want := range map[string]string{
		"job \"x\" {\npriority=5\n}\n": want, "\ufeffjob \"x\" {\npriority=5\n}\n": want,
		"job \"x\" {\r\npriority=5\r\n}\r\n": strings.ReplaceAll(want, "\n", "\r\n"),
	} {
		path := filepath.Join(t.TempDir(), "x.hcl")
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, out, err := (fmtOptions{}).format(&cli.App{}, path); err != nil || string(out) != want {
			t.Errorf("%q: got %q, %v", data, out, err)
		}
	}
}

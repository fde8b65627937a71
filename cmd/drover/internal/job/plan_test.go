package job

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api/deploy"
)

// TestDiffEscapesNewlines checks that a change to a multi-line value, such as a template, is printed on one line.
func TestDiffEscapesNewlines(t *testing.T) {
	var b strings.Builder
	writeChanges(&b, "", []deploy.Change{
		{Kind: deploy.KindOther, Setting: "data", Old: "a\nb\n", New: "a\r\nc\n"},
		{Kind: deploy.KindOther, Setting: "x", New: "1\n2"},
	})
	if want := "~ data: a\\nb\\n => a\\r\\nc\\n\n+ x: 1\\n2\n"; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}

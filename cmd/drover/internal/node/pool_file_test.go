package node

import (
	"strings"
	"testing"
)

// TestParsePool checks that quoted names, byte order marks and CRLF line endings are accepted, and that other kinds of
// file are identified in the error.
func TestParsePool(t *testing.T) {
	const text = "node_pool \"gpu\" {\n meta {\n  \"a.b\" = \"1\"\n }\n}\n"
	for _, data := range []string{text, "\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"),
		"\ufeff" + `{"Name": "gpu", "Meta": {"a.b": "1"}}`} {
		if p, err := parsePool("p", []byte(data)); err != nil || p.Name != "gpu" || p.Meta["a.b"] != "1" {
			t.Errorf("%q: got %+v, %v", data, p, err)
		}
	}
	for text, want := range map[string]string{
		"services:\n":    "p:1:1: this is a Compose file, not a node pool file",
		"job \"x\" {\n}": "p:1:1: this is a job file, not a node pool file",
	} {
		if _, err := parsePool("p", []byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v", text, err)
		}
	}
}

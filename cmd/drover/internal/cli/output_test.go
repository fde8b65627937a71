package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/termtext"
)

func TestTablesFitTheTerminal(t *testing.T) {
	var b bytes.Buffer
	rows := [][]string{{"web", "running", strings.Repeat("long ", 30)}, {"a\x1b[2J\nb", "failed", "short"}}
	if err := WriteTable(&Screen{Writer: &b, Width: 40, color: true}, "ID|Status|Description", rows); err != nil {
		t.Fatal(err)
	}
	plain := termtext.Escape(b.String())
	for _, code := range []string{"\033[1m", "\033[0m", "\033[32m", "\033[31m"} {
		if !strings.Contains(plain, code) {
			t.Errorf("missing %q in %q", code, plain)
		}
		plain = strings.ReplaceAll(plain, code, "")
	}
	want := "ID       Status   Description\nweb      running  long long long long l…\na\uFFFD[2J b  failed   short\n"
	if plain != want {
		t.Errorf("got %q, want %q", plain, want)
	}
}

// TestListTemplates checks that a template can refer to the whole response or to the fields of an item.
func TestListTemplates(t *testing.T) {
	type response struct{ Members []api.Member }
	members := []api.Member{{ID: "a", Name: "n1"}, {ID: "b", Name: "n2"}}
	for text, want := range map[string]string{
		"{{.ID}}":                               "a\nb\n",
		"{{.Name}} is {{.ID}}":                  "n1 is a\nn2 is b\n",
		"{{range .Members}}{{.ID}} {{end}}":     "a b \n",
		"{{len .Members}}":                      "2\n",
		"{{.Nothing}}":                          "can't evaluate field Nothing in type api.Member",
		"{{range .Members}}{{.Nothing}}{{end}}": "can't evaluate field Nothing in type api.Member",
	} {
		var s Output
		if err := s.template.Set(text); err != nil {
			t.Fatal(err)
		}
		var b bytes.Buffer
		err := PrintList(&b, s, List[api.Member]{Items: members, Response: response{members}})
		if got := b.String(); got != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestYAMLMatchesJSON(t *testing.T) {
	var b bytes.Buffer
	v := map[string]any{"A": "yes", "B": []string{}, "C": 12345678901234567, "D": "two\nlines", "E": nil,
		"F": map[string]any{"G": "1.0", "H": true}}
	if err := writeYAML(&b, v); err != nil {
		t.Fatal(err)
	}
	want := "A: \"yes\"\nB: []\nC: 12345678901234567\nD: |-\n  two\n  lines\nE: null\nF:\n  G: \"1.0\"\n  H: true\n"
	if b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
}

func TestWatchAppendsOnlyNewLines(t *testing.T) {
	before := "ID   Status\nweb  running\nsum  dead\n"
	now := "ID         Status\nweb        running\nlong-name  pending\nsum        dead\n"
	if got, want := newLines(before, now), "long-name  pending\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRedrawStaysOnOneScreen(t *testing.T) {
	got := termtext.Escape(redraw("1\n2\n3\n4\n5\n6\n", 5))
	if want := "\033[H1\033[K\r\n2\033[K\r\n3\033[K\r\n… 3 more lines\033[K\r\n\033[J"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

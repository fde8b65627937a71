package main

import (
	"bytes"
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/termtext"
	"github.com/drover-io/drover/state"
)

func TestTablesFitTheTerminal(t *testing.T) {
	var b bytes.Buffer
	rows := [][]string{{"web", "running", strings.Repeat("long ", 30)}, {"a\x1b[2J\nb", "failed", "short"}}
	if err := table(&screen{Writer: &b, width: 40, color: true}, "ID|Status|Description", rows); err != nil {
		t.Fatal(err)
	}
	plain := termtext.Escape(b.String())
	for _, code := range []string{"\033[1m", "\033[0m", "\033[32m", "\033[31m"} {
		if !strings.Contains(plain, code) {
			t.Errorf("no %q in %q", code, plain)
		}
		plain = strings.ReplaceAll(plain, code, "")
	}
	want := "ID       Status   Description\nweb      running  long long long long l…\na\uFFFD[2J b  failed   short\n"
	if plain != want {
		t.Errorf("got %q, want %q", plain, want)
	}
}

// TestListsFitTheTerminal: `ps` and the list of jobs have 80 columns, whatever names are like. Columns that say least
// are left out first, and all are there where nobody looks.
func TestListsFitTheTerminal(t *testing.T) {
	const name = "a-service-with-a-name-that-tells-everything-about-it"
	x := api.AllocListItem{
		ID: "0f3c2a10-54d1-4b0e-9f2b-d4a7f0c2e811", NodeID: "8f3c2a10-54d1-4b0e-9f2b-d4a7f0c2e811",
		NodeName: "ip-10-0-0-12.eu-central-1.compute.internal", JobID: name, TaskGroup: name, DesiredStatus: "run",
		ClientStatus: "running", CreateTime: 1, ModifyTime: 1}
	small := x
	small.NodeName = "n1"
	small.JobID = "web"
	small.TaskGroup = "g"
	draw := func(width int, show func(w io.Writer, wide bool) error) string {
		t.Helper()
		var b bytes.Buffer
		if err := show(&screen{Writer: &b, width: width}, false); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	allocs := func(x api.AllocListItem) func(io.Writer, bool) error {
		return allocList([]api.AllocListItem{x}, false, true).table
	}
	jobs := jobList(false)
	jobs.items = []api.JobListItem{{ID: name, Type: "service", Priority: 50, Status: "pending", SubmitTime: 1}}
	for _, c := range []struct {
		width int
		show  func(io.Writer, bool) error
		heads string
	}{
		{80, allocs(x), "ID Node Job ID Task Group Status"},
		{80, allocs(small), "ID Node Job ID Task Group Version Status Created Restarts"},
		{85, allocs(small), "ID Node Job ID Task Group Version Desired Status Created Restarts"},
		{80, jobs.table, "ID Status Submit Date Running/Wanted Restarts"},
	} {
		got := draw(c.width, c.show)
		head, _, _ := strings.Cut(got, "\n")
		if strings.Join(strings.Fields(head), " ") != c.heads {
			t.Errorf("got\n%s\nwant %s", got, c.heads)
		}
		for line := range strings.Lines(got) {
			if n := utf8.RuneCountInString(strings.TrimSpace(line)); n > c.width {
				t.Errorf("%d columns instead of %d: %s", n, c.width, line)
			}
		}
	}
	if whole := draw(0, allocs(x)); !strings.Contains(whole, "Node ID") || !strings.Contains(whole, name) {
		t.Errorf("without a terminal:\n%s", whole)
	}
}

// TestTemplatesOfLists: a template is for the whole list, or for the fields of its items.
func TestTemplatesOfLists(t *testing.T) {
	type answer struct{ Members []api.Member }
	members := []api.Member{{ID: "a", Name: "n1"}, {ID: "b", Name: "n2"}}
	for text, want := range map[string]string{
		"{{.ID}}":                               "a\nb\n",
		"{{.Name}} is {{.ID}}":                  "n1 is a\nn2 is b\n",
		"{{range .Members}}{{.ID}} {{end}}":     "a b \n",
		"{{len .Members}}":                      "2\n",
		"{{.Nothing}}":                          "can't evaluate field Nothing in type api.Member",
		"{{range .Members}}{{.Nothing}}{{end}}": "can't evaluate field Nothing in type api.Member",
	} {
		var s output
		if err := s.template.Set(text); err != nil {
			t.Fatal(err)
		}
		var b bytes.Buffer
		err := printList(&b, s, list[api.Member]{items: members, answer: answer{members}})
		if got := b.String(); got != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestYAMLSaysWhatJSONSays(t *testing.T) {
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

func TestWatchAppendsOnlyWhatIsNew(t *testing.T) {
	before := "ID   Status\nweb  running\nsum  dead\n"
	now := "ID         Status\nweb        running\nlong-name  pending\nsum        dead\n"
	if got, want := newLines(before, now), "long-name  pending\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRedrawStaysOnOneScreen(t *testing.T) {
	got := termtext.Escape(redraw("1\n2\n3\n4\n5\n6\n", 5))
	if want := "\033[H1\033[K\r\n2\033[K\r\n3\033[K\r\n… 3 lines more\033[K\r\n\033[J"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestWatch lists jobs until it is interrupted while one is registered and stopped.
func TestWatch(t *testing.T) {
	t.Parallel()
	h := newStoryCluster(t).ready()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var out, errOut lockedBuffer
	var code int
	var wg sync.WaitGroup
	wg.Go(func() { code = h.app(strings.NewReader(""), &out, &errOut).run(ctx, []string{"job", "status", "-w"}) })
	h.waitFor(&out, "No jobs.")
	h.must("job", "run", "testdata/web.hcl")
	h.waitFor(&out, "web")
	h.waitFor(&out, "running")
	h.must("job", "stop", "web")
	h.waitFor(&out, "dead (stopped)")
	cancel()
	wg.Wait()
	if code != 0 || errOut.String() != "" {
		t.Errorf("exit %d, %s", code, errOut.String())
	}
	if n := strings.Count(out.String(), "Submit Date"); n != 1 {
		t.Errorf("the header stands there %d times:\n%s", n, out.String())
	}
}

// TestDiffOfTexts: a text of several lines, such as a template, changes on one.
func TestDiffOfTexts(t *testing.T) {
	var b strings.Builder
	writeDiffLines(&b, []state.DiffLine{{Path: "data", Old: "a\nb\n", New: "a\r\nc\n"}, {Path: "x", New: "1\n2"}})
	if want := "~ data: a\\nb\\n => a\\r\\nc\\n\n+ x: 1\\n2\n"; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}

package jobspecs

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

// encodings returns text in several file encodings, by name.
func encodings(text string) map[string][]byte {
	wide := []byte{0xff, 0xfe}
	for _, u := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	return map[string][]byte{"plain": []byte(text), "mark": []byte("\ufeff" + text), "UTF-16": wide,
		"Windows": []byte(strings.ReplaceAll(text, "\n", "\r\n"))}
}

// TestFileEncodings checks that encodings and line endings make no difference in job files, variable files and
// templates.
func TestFileEncodings(t *testing.T) {
	const job = "variable \"v\" {}\njob \"j\" {\n task \"t\" {\n driver = \"exec\"\n env {\n" +
		" A = <<EOT\necho \u00fc\necho 2\nEOT\n B = var.v\n" +
		" D = templatefile(\"s.sh\", {})\n}\n}\n}"
	const script = "echo 1\necho \u00fc\n"
	want := map[string]string{"A": "echo \u00fc\necho 2\n", "B": "1\n\u00fc\n", "D": script}
	for encoding, data := range encodings(job) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "s.sh"), encodings(script)[encoding], 0o600); err != nil {
			t.Fatal(err)
		}
		for _, vars := range []string{"v = <<EOT\n1\n\u00fc\nEOT", "{\"v\": \"1\\n\u00fc\\n\"}\n"} {
			j, ds := Parse(Source{Name: "j", Data: data}, Inputs{BaseDir: dir, Strict: true,
				VarFiles: []Source{{Name: "v", Data: encodings(vars)[encoding]}}})
			if len(ds) > 0 {
				t.Errorf("%s: %v", encoding, ds)
				continue
			}
			if diff := cmp.Diff(want, j.TaskGroups[0].Tasks[0].Env); diff != "" {
				t.Errorf("%s: %s", encoding, diff)
			}
		}
	}
	const api = `{"Job": {"ID": "j", "TaskGroups": [{"Name": "g", "Tasks": [{"Name": "t", "Driver": "exec"}]}]}}`
	for encoding, data := range encodings(api) {
		if j, ds := ParseJSON(data); j == nil || len(ds) > 0 {
			t.Errorf("JSON, %s: %v", encoding, ds)
		}
	}
}

func TestFileReturnsContentUnchanged(t *testing.T) {
	const job = "job \"j\" {\n task \"t\" {\n driver = \"exec\"\n env {\n A = base64encode(%s)\n}\n}\n}"
	parse := func(call, content string) (*state.Job, Diagnostics) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "f"), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return Parse(Source{Name: "j", Data: fmt.Appendf(nil, job, call)}, Inputs{BaseDir: dir})
	}

	for _, content := range []string{"A\x00B\x00C", "a\r\nb\r\n", "a\rb", "\ufeffa", "BZh"} {
		j, ds := parse(`file("f")`, content)
		if len(ds) > 0 {
			t.Fatalf("%q: %v", content, ds)
		}
		if got, _ := base64.StdEncoding.DecodeString(j.TaskGroups[0].Tasks[0].Env["A"]); string(got) != content {
			t.Errorf("got %q, want %q", got, content)
		}
	}

	for _, c := range []struct{ call, content, want string }{
		{`file("f")`, "\xff\xfeA\x00", "f is not UTF-8 text; save it as UTF-8, or use filebase64"},
		{`templatefile("f", {})`, "a\ncaf\xe9", "f:2,4-5: the text is not UTF-8"},
	} {
		if _, ds := parse(c.call, c.content); !strings.Contains(ds.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", c.call, ds, c.want)
		}
	}
}

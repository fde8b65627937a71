package jobspecs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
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

// TestFileEncodings checks that encodings and line endings make no difference in job files, variable files and files
// that functions read.
func TestFileEncodings(t *testing.T) {
	const job = "variable \"v\" {}\njob \"j\" {\n task \"t\" {\n driver = \"exec\"\n env {\n" +
		" A = <<EOT\necho \u00fc\necho 2\nEOT\n B = var.v\n" +
		" C = file(\"s.sh\")\n D = templatefile(\"s.sh\", {})\n}\n}\n}"
	const script = "echo 1\necho \u00fc\n"
	want := map[string]string{"A": "echo \u00fc\necho 2\n", "B": "1\n\u00fc\n", "C": script, "D": script}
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

package pages

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// generated lists the pages in docs/reference that tests write.
const generated = "configuration.md container-options.md job-file.md metrics.md nomad-metrics.md nomad-routes.md " +
	"routes.md kubernetes-fields.md compose-keys.md"

// Read returns the texts of the README and the hand-written pages by file name, which is unique across the folders. The
// names of the pages on internals start with "internals/". It omits the index.
// root is the path of the repository.
func Read(t testing.TB, root string) map[string]string {
	t.Helper()
	top, _ := filepath.Glob(root + "/docs/[a-z]*.md") // the patterns are valid
	topics, _ := filepath.Glob(root + "/docs/*/*.md")
	if len(topics) == 0 {
		t.Fatalf("%s/docs has no pages", root)
	}

	texts := map[string]string{}
	for _, path := range slices.Concat([]string{root + "/README.md"}, top, topics) {
		name := filepath.Base(path)
		if filepath.Base(filepath.Dir(path)) == "internals" { // such a page may explain a task page of the same name
			name = "internals/" + name
		}
		if slices.Contains(strings.Fields(generated), name) {
			continue
		}
		if texts[name] != "" {
			t.Fatalf("%s: another page has the same name", path)
		}

		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		texts[name] = string(text)
	}
	return texts
}

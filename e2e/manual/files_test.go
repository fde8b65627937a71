package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/drover-io/drover/internal/testing/pages"
)

// fileBlock matches a code block whose first line is a comment with a file name, such as "# web.nomad.hcl".
var fileBlock = regexp.MustCompile("(?ms)^```(?:hcl|yaml)\n(# ([\\w.-]+\\.\\w+)\n.*?)^```$")

// writePageFiles saves the files that a page shows in the home directory, as its reader would. If the page shows
// several versions of a file, the first is saved.
func (m *machine) writePageFiles(page string) {
	m.lab.t.Helper()
	text := pages.Read(m.lab.t, "../..")[page]
	for _, block := range slices.Backward(fileBlock.FindAllStringSubmatch(text, -1)) {
		m.lab.check(os.WriteFile(filepath.Join(m.Dir, "home", block[2]), []byte(block[1]), 0o600))
	}
}

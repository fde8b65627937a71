package arch

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// featureTable matches the table of features in ARCHITECTURE.md, and captures its rows.
var featureTable = regexp.MustCompile(`\| Feature \| Stored \| Leader \| Node \| API \| CLI \|\n.*\n((?:\|.*\n)+)`)

// matchPaths returns the files and folders of the repository that match a pattern.
func matchPaths(t *testing.T, pattern string) []string {
	t.Helper()
	matches, err := fs.Glob(os.DirFS(root(t)), pattern)
	if err != nil {
		t.Fatalf("%s: %v", pattern, err)
	}
	return matches
}

// codeSpans returns the contents of the inline code in Markdown text.
func codeSpans(text string) (spans []string) {
	for _, span := range mdCode.FindAllString(mdFence.ReplaceAllString(text, ""), -1) {
		spans = append(spans, strings.Trim(span, "`"))
	}
	return spans
}

func TestFeaturePathsExist(t *testing.T) {
	table := featureTable.FindStringSubmatch(markdown(t)["ARCHITECTURE.md"])
	if table == nil {
		t.Fatal("ARCHITECTURE.md has no table of features")
	}

	folders := []string{"", "state", "", "", "api/server", "cmd/drover/internal"} // by column
	isProduct := func(name string) bool { return !strings.HasSuffix(name, "_test.go") }
	for row := range strings.Lines(table[1]) {
		cells := strings.Split(strings.Trim(row, "|\n"), "|")
		if len(cells) != len(folders) {
			t.Fatalf("row %q has %d cells, want %d", row, len(cells), len(folders))
		}

		for i, cell := range cells {
			for _, name := range codeSpans(cell) {
				if pattern := path.Join(folders[i], name); !slices.ContainsFunc(matchPaths(t, pattern), isProduct) {
					t.Errorf("feature %q: nothing matches %s", strings.TrimSpace(cells[0]), pattern)
				}
			}
		}
	}
}

// TestNamedFilesExist checks the files and packages that the descriptions of the code name.
func TestNamedFilesExist(t *testing.T) {
	codePath, texts := regexp.MustCompile(`^\w+(/\w+)+(\.go)?$`), markdown(t)
	for _, page := range []string{
		"ARCHITECTURE.md", "docs/internals/controllers.md", "docs/internals/data-flows.md",
		"docs/internals/node-design.md",
	} {
		if texts[page] == "" {
			t.Errorf("%s does not exist", page)
		}

		for _, name := range codeSpans(featureTable.ReplaceAllString(texts[page], "")) {
			if codePath.MatchString(name) && len(matchPaths(t, name)) == 0 {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
		}
	}
}

func TestSubjectFoldersAreListed(t *testing.T) {
	text := markdown(t)["ARCHITECTURE.md"]
	for _, folder := range matchPaths(t, "internal/*") {
		hasPackages := len(matchPaths(t, folder+"/*/doc.go")) > 0
		if hasPackages && !strings.Contains(text, "\n| `"+folder+"` |") {
			t.Errorf("ARCHITECTURE.md has no row for %s", folder)
		}
	}
}

// TestRecipeFilesExist checks the Go files that are named in the recipes that CONTRIBUTING.md lists. A path is relative
// to the recipe's package or to the repository.
func TestRecipeFilesExist(t *testing.T) {
	_, section, _ := strings.Cut(markdown(t)["CONTRIBUTING.md"], "\n## Extending Drover\n")
	section, _, _ = strings.Cut(section, "\n## ")

	goFile, docs := regexp.MustCompile(`[\w/*]+\.go\b`), readFiles(t, "doc.go")
	recipes := goFile.FindAllString(section, -1)
	if len(recipes) == 0 {
		t.Fatal("CONTRIBUTING.md lists no recipes")
	}

	for _, recipe := range recipes {
		if docs[recipe] == "" {
			t.Errorf("CONTRIBUTING.md names %s, which does not exist", recipe)
		}

		for _, name := range goFile.FindAllString(docs[recipe], -1) {
			if len(matchPaths(t, name))+len(matchPaths(t, path.Join(path.Dir(recipe), name))) == 0 {
				t.Errorf("%s names %s, which does not exist", recipe, name)
			}
		}
	}
}

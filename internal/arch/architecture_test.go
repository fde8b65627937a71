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

// listedFolders returns the top-level folders in the order of the table in ARCHITECTURE.md.
func listedFolders(t *testing.T) (folders []string) {
	t.Helper()
	row := regexp.MustCompile("(?m)^\\|[\\w ]+\\| `(\\w+)` \\|[^|]+\\|$")
	for _, match := range row.FindAllStringSubmatch(markdown(t)["ARCHITECTURE.md"], -1) {
		if !slices.Contains(folders, match[1]) {
			folders = append(folders, match[1])
		}
	}
	return folders
}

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

// TestFeaturePathsExist checks the rows, handlers and commands that the doc.go of each folder names.
func TestFeaturePathsExist(t *testing.T) {
	place, docs := regexp.MustCompile(`(?:^|[\s(])((?:state|api|apiserver|cmd)/[\w/*]+(?:\.go)?)`), readFiles(t, "doc.go")
	for _, folder := range listedFolders(t) {
		doc := path.Join(folder, "doc.go")
		for _, match := range place.FindAllStringSubmatch(docs[doc], -1) {
			if len(matchPaths(t, match[1])) == 0 {
				t.Errorf("%s names %s, which does not exist", doc, match[1])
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

		for _, name := range codeSpans(texts[page]) {
			if codePath.MatchString(name) && len(matchPaths(t, name)) == 0 {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
		}
	}
}

func TestSubjectFoldersAreListed(t *testing.T) {
	listed := listedFolders(t)
	for _, folder := range matchPaths(t, "*") {
		hasCode := len(matchPaths(t, folder+"/*.go"))+len(matchPaths(t, folder+"/*/*.go")) > 0
		if hasCode && !slices.Contains(listed, folder) {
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

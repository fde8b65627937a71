package arch

import (
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

var (
	mdLink    = regexp.MustCompile(`\]\(([^()\s]+)\)`)
	mdHeading = regexp.MustCompile(`(?m)^#{1,6} +(.+?) *$`)
	mdFence   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	mdCode    = regexp.MustCompile("`[^`\n]*`")
)

// TestLinks checks that every link in the manual points to an existing file and heading. For web links it checks only
// the syntax.
func TestLinks(t *testing.T) {
	pages := markdown(t)
	if len(pages) < 10 {
		t.Fatalf("found only %d pages", len(pages))
	}
	for name, text := range pages {
		for _, target := range links(text) {
			if strings.Contains(target, "://") {
				if u, err := url.Parse(target); err != nil || u.Scheme != "https" || u.Host == "" {
					t.Errorf("%s: link %s: want https://host/…", name, target)
				}
				continue
			}
			file, anchor, _ := strings.Cut(target, "#")
			at := path.Join(path.Dir(name), file)
			if file == "" {
				at = name
			}
			if _, err := os.Stat(filepath.Join(root(t), at)); err != nil {
				t.Errorf("%s: broken link %s: %s does not exist", name, target, at)
				continue
			}
			if anchor != "" && !anchors(pages[at])[anchor] {
				t.Errorf("%s: link %s: %s has no heading #%s", name, target, at, anchor)
			}
		}
	}
}

// TestEveryPageIsListed checks that the manual's index links to every page. The pages of the CLI reference have their
// own index.
func TestEveryPageIsListed(t *testing.T) {
	pages := markdown(t)
	listed := append(links(pages["docs/README.md"]), "README.md")
	for name := range pages {
		isCommandPage := path.Dir(name) == "docs/reference/cli" && path.Base(name) != "README.md"
		page, inManual := strings.CutPrefix(name, "docs/")
		if inManual && !isCommandPage && !slices.Contains(listed, page) {
			t.Errorf("%s is not listed in docs/README.md", name)
		}
	}
}

func TestPagesAreInFolders(t *testing.T) {
	const limit = 5
	top, _ := fs.Glob(os.DirFS(root(t)), "docs/*.md") // the pattern is valid
	if len(top) > limit {
		t.Errorf("%v: more than %d pages at the top of docs: move them into the folders of their topics", top, limit)
	}
}

// TestNamedPagesExist checks the paths of pages in comments, messages, examples and scripts.
func TestNamedPagesExist(t *testing.T) {
	top, pagePath := root(t), regexp.MustCompile(`docs/[\w/-]+\.md\b`)
	for name, text := range readFiles(t, "") {
		for _, page := range pagePath.FindAllString(text, -1) {
			if _, err := os.Stat(filepath.Join(top, page)); err != nil {
				t.Errorf("%s names %s, which does not exist", name, page)
			}
		}
	}
}

func TestAnchors(t *testing.T) {
	got := anchors("# A `job plan`, and more\n## Same\n## Same\n")
	for _, want := range []string{"a-job-plan-and-more", "same", "same-1"} {
		if !got[want] {
			t.Errorf("no anchor %q in %v", want, got)
		}
	}
	if l := links("[a](b.md#c) `[no](x)`\n```\n[no](y)\n```\n"); len(l) != 1 || l[0] != "b.md#c" {
		t.Errorf("links %v", l)
	}
}

// markdown returns the text of every Markdown file in the repository, by path.
func markdown(t *testing.T) map[string]string {
	t.Helper()
	return readFiles(t, ".md")
}

// readFiles returns the text of every source file whose name ends in suffix, by path.
func readFiles(t *testing.T, suffix string) map[string]string {
	t.Helper()
	top, texts := root(t), map[string]string{}
	err := filepath.WalkDir(top, func(at string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() && at != top && (name == "testdata" || name == "bin" || name == "node_modules" ||
			strings.HasPrefix(name, ".")) {
			return filepath.SkipDir
		}
		if !d.Type().IsRegular() || !strings.HasSuffix(name, suffix) {
			return nil
		}
		text, err := os.ReadFile(at)
		if err != nil || !utf8.Valid(text) {
			return err
		}
		rel, err := filepath.Rel(top, at)
		texts[filepath.ToSlash(rel)] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return texts
}

// links returns the targets of a page's links, except those in code.
func links(text string) []string {
	text = mdCode.ReplaceAllString(mdFence.ReplaceAllString(text, ""), "`")
	var all []string
	for _, m := range mdLink.FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

// anchors returns the anchors of a page's headings by GitHub's rules: lower case, dashes for spaces, no punctuation,
// and a number after duplicates.
func anchors(text string) map[string]bool {
	seen := map[string]bool{}
	for _, m := range mdHeading.FindAllStringSubmatch(mdFence.ReplaceAllString(text, ""), -1) {
		var b strings.Builder
		for _, r := range strings.ToLower(m[1]) {
			switch {
			case r == ' ':
				b.WriteByte('-')
			case r == '-' || r == '_' || r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r > 127 &&
				!strings.ContainsRune("…→“”‘’×·≤≥–—", r):
				b.WriteRune(r)
			}
		}
		slug, name := b.String(), b.String()
		for n := 1; seen[name]; n++ {
			name = slug + "-" + string(rune('0'+n%10))
		}
		seen[name] = true
	}
	return seen
}

// TestSymptomsExist checks that every message quoted on the troubleshooting page appears in the code.
func TestSymptomsExist(t *testing.T) {
	var code strings.Builder
	for name, text := range readFiles(t, ".go") {
		if !strings.HasSuffix(name, "_test.go") {
			code.WriteString(text)
		}
	}

	all, quoted := code.String(), 0
	for line := range strings.Lines(markdown(t)["docs/operate/troubleshooting.md"]) {
		row, found := strings.CutPrefix(line, "|")
		if !found {
			continue
		}
		symptom, _, _ := strings.Cut(row, "|")
		for _, m := range mdCode.FindAllString(symptom, -1) {
			for part := range strings.SplitSeq(strings.Trim(m, "`"), "…") {
				quoted++
				if part = strings.Trim(part, " ,:"); !strings.Contains(all, part) {
					t.Errorf("docs/operate/troubleshooting.md: the message %q is not in the code", part)
				}
			}
		}
	}
	if quoted < 3 {
		t.Errorf("found only %d quoted messages", quoted)
	}
}

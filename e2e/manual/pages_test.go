package manual

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/pages"
)

// command is a command of a shell block, as written.
type command struct {
	page, heading string
	block         int // index within its section
	line          int
	text          string
}

var (
	headingLine = regexp.MustCompile(`^#+ (.*)`)
	hereDoc     = regexp.MustCompile(`<<-?\s*['"]?(\w+)`)
	comment     = regexp.MustCompile(`(?m)\s+# .*$`)
)

// section returns the page and heading of the command, such as "backup.md: Set up backups".
func (c command) section() string { return c.page + ": " + c.heading }

// code returns the command on one line, without its comment.
func (c command) code() string {
	return strings.Join(strings.Fields(strings.ReplaceAll(comment.ReplaceAllString(c.text, ""), "\\\n", " ")), " ")
}

// parsePage returns the commands of a page's shell blocks.
func parsePage(page, text string) []command {
	var all []command
	current := command{page: page}
	language := ""
	indent := ""
	for i, line := range strings.Split(text, "\n") {
		before, info, fence := strings.Cut(line, "```")
		switch fence = fence && strings.TrimSpace(before) == ""; {
		case fence && language == "":
			language, indent = "```"+info, before
		case fence:
			if isShell(language) {
				current.block++
			}
			language = ""
		case language == "" && headingLine.MatchString(line):
			current.heading = headingLine.FindStringSubmatch(line)[1]
			current.block = 0
		case isShell(language):
			current.line, current.text = i+1, strings.TrimPrefix(line, indent)
			all = addLine(all, current)
		}
	}
	return all
}

func isShell(fence string) bool {
	return slices.Contains([]string{"```sh", "```bash", "```shell"}, fence)
}

// addLine appends a line to the last command if that is incomplete, and otherwise as a new command.
func addLine(all []command, c command) []command {
	if n := len(all) - 1; n >= 0 && incomplete(all[n].text) {
		all[n].text += "\n" + c.text
		return all
	}
	if text := strings.TrimSpace(c.text); text == "" || text[0] == '#' {
		return all
	}
	return append(all, c)
}

func incomplete(text string) bool {
	if m := hereDoc.FindStringSubmatch(text); m != nil {
		return !strings.HasSuffix(text, "\n"+m[1])
	}
	return strings.HasSuffix(text, `\`) || strings.HasSuffix(text, "|") || strings.HasSuffix(text, "&&")
}

// allCommands returns the commands of the README and of all pages that are not generated.
func allCommands(t *testing.T) []command {
	t.Helper()
	var all []command
	texts := pages.Read(t, "../..")
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		all = append(all, parsePage(name, texts[name])...)
	}
	return all
}

// section holds the commands under one heading.
type section []command

// readSection returns the commands of the named sections, one after the other.
func readSection(t *testing.T, names ...string) (s section) {
	t.Helper()
	for _, name := range names {
		found := slices.DeleteFunc(allCommands(t), func(c command) bool { return c.section() != name })
		if len(found) == 0 {
			t.Fatalf("%s: no such section, or it has no shell block; update its name in e2e/manual", name)
		}
		s = append(s, found...)
	}
	return s
}

// find returns the first command that starts with prefix.
func (s section) find(t *testing.T, prefix string) command {
	t.Helper()
	i := slices.IndexFunc(s, func(c command) bool { return strings.HasPrefix(c.code(), prefix) })
	if i < 0 {
		t.Fatalf("%s: no command starts with %q; update its procedure in e2e/manual", s[0].section(), prefix)
	}
	return s[i]
}

// runnable returns the commands that are not in notRun.
func (s section) runnable() []command {
	return slices.DeleteFunc(slices.Clone(s), func(c command) bool { return skipReason(c) != "" })
}

// blockOf returns the whole block of the first command that starts with prefix.
func (s section) blockOf(t *testing.T, prefix string) []command {
	t.Helper()
	first := s.find(t, prefix)
	return slices.DeleteFunc(slices.Clone(s), func(c command) bool {
		return c.section() != first.section() || c.block != first.block
	})
}

// lastBlockOf is like blockOf, but uses the last command that starts with prefix.
func (s section) lastBlockOf(t *testing.T, prefix string) []command {
	t.Helper()
	reversed := slices.Clone(s)
	slices.Reverse(reversed)
	block := reversed.blockOf(t, prefix)
	slices.Reverse(block)
	return block
}

func TestParsePage(t *testing.T) {
	page := strings.ReplaceAll(`# Title
~~~hcl
# no heading
~~~
~~~sh
# only a comment
drover a \
  --b   # why
~~~
## Steps
1. First:

   ~~~sh
   drover c - <<'END'
   x
   END
   ~~~
~~~sh
drover d
~~~
`, "~~~", "```")
	want := []command{
		{"p.md", "Title", 0, 7, "drover a \\\n  --b   # why"},
		{"p.md", "Steps", 0, 14, "drover c - <<'END'\nx\nEND"},
		{"p.md", "Steps", 1, 19, "drover d"},
	}
	if got := parsePage("p.md", page); !slices.Equal(got, want) || got[0].code() != "drover a --b" {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

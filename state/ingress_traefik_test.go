package state

import (
	"encoding/json"
	"flag"
	"os"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "update the expected results in testdata")

// TestTraefikStories parses the tag sets in testdata/traefik.txt, which are separated by empty lines, for the service
// "shop". Lines with ">" are the expected routes and lines with "!" the warnings. -rewrite updates the file.
func TestTraefikStories(t *testing.T) {
	const file = "testdata/traefik.txt"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	var tags []string
	answer := func() {
		if tags == nil {
			return
		}
		routes, ignored := TaggedRoutes("shop", tags)
		for _, r := range routes {
			var line strings.Builder
			enc := json.NewEncoder(&line)
			enc.SetEscapeHTML(false)
			if err := enc.Encode(r); err != nil {
				t.Fatal(err)
			}
			out.WriteString("> " + strings.ReplaceAll(line.String(), `,"Since":0`, ""))
		}
		for _, line := range ignored {
			out.WriteString("! " + line + "\n")
		}
		tags = nil
	}
	for line := range strings.SplitSeq(strings.TrimRight(string(text), "\n"), "\n") {
		switch {
		case strings.HasPrefix(line, "> "), strings.HasPrefix(line, "! "):
			continue
		case line == "":
			answer()
		case line[0] != '#':
			tags = append(tags, line)
		}
		out.WriteString(line + "\n")
	}
	answer()
	if *rewrite {
		if err := os.WriteFile(file, []byte(out.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if out.String() != string(text) {
		t.Errorf("results differ (accept with -rewrite):\n%s", out.String())
	}
}

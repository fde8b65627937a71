package rule

import (
	"strings"
	"testing"
)

func TestPatterns(t *testing.T) {
	for text, want := range map[string]string{
		"HostRegexp(`^.+\\.a\\.example$`)":                 "**.a.example",
		"HostRegexp(`{sub:[a-z]+}.a.example`)":             "*.a.example",
		"HostRegexp(`(?i)^a\\.example$`) && Path(`/`)":     "a.example",
		"HostRegexp(`^(www|m)\\.a\\.example$`)":            "www.a.example m.a.example",
		"HostRegexp(`^([a-z]+\\.)?a.example$`)":            "*.a.example a.example",
		"HostRegexp(`^n[12]\\.example$`)":                  "n1.example n2.example",
		"HostRegexp(`^[a-z][a-z]\\.example$`)":             "",
		"HostRegexp(`^api-[0-9]+\\.example$`)":             "",
		"HostRegexp(`.*`) || !HostRegexp(`^a\\.example$`)": "",
	} {
		r, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(r.Patterns(), " "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestCovering(t *testing.T) {
	for name, want := range map[string]string{
		"a.b.c":  "a.b.c *.b.c **.b.c **.c",
		"*.b.c":  "*.b.c **.b.c **.c",
		"**.b.c": "**.b.c **.b.c **.c",
		"a":      "a",
	} {
		if got := strings.Join(CoveringWildcards(name), " "); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestRulesThatAreSlowToParse(t *testing.T) {
	for _, expression := range []string{
		strings.Repeat("{a:", 2000), "(?i)[b-\\x{1e900}]", "[" + strings.Repeat(`\pL`, 2000) + "]",
	} {
		if _, err := Parse("PathRegexp(`" + expression + "`)"); err == nil {
			t.Errorf("%.20s is accepted", expression)
		}
	}
}

func TestRepeatedReplacementIsLimited(t *testing.T) {
	re, err := Regexp("(.+)")
	if err != nil {
		t.Fatal(err)
	}
	path, rounds := "/a", 0
	for ; rounds < 25 && CanReplace(re, path, "$1$1"); rounds++ {
		path = re.ReplaceAllString(path, "$1$1")
	}
	if rounds < 10 || len(path) > 256<<10 {
		t.Errorf("%d replacements made %d bytes", rounds, len(path))
	}
}

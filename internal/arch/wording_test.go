package arch

import (
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/pages"
)

// TestPagesAreShort limits the pages of the manual. The generated reference is exempt.
func TestPagesAreShort(t *testing.T) {
	const limit = 2000
	for name, text := range pages.Read(t, root(t)) {
		if n := len(strings.Fields(text)); n > limit {
			t.Errorf("%s: %d words, limit %d: split the page by topic", name, n, limit)
		}
	}
}

func TestPagesHaveNoHistory(t *testing.T) {
	var (
		featureLevel = regexp.MustCompile(`(?i)feature[\s-]+level`)
		hexadecimal  = regexp.MustCompile(`\b[0-9a-f]{7,40}\b`)
		command      = regexp.MustCompile("`drover [^`]*`")
	)
	texts := pages.Read(t, root(t))
	texts["docs/README.md"] = markdown(t)["docs/README.md"]

	for name, text := range texts {
		if !strings.HasPrefix(strings.TrimPrefix(name, "internals/"), "upgrading") && featureLevel.MatchString(text) {
			t.Errorf("%s mentions a feature level: move the sentence to an upgrade page", name)
		}

		// The IDs in commands and their output look like commit hashes.
		prose := command.ReplaceAllString(mdFence.ReplaceAllString(text, ""), "")
		for _, word := range hexadecimal.FindAllString(prose, -1) {
			if strings.ContainsAny(word, "abcdef") && strings.ContainsAny(word, "0123456789") {
				t.Errorf("%s names the commit %s: describe the current product", name, word)
			}
		}
	}
}

// preferredTerms maps paraphrases to the standard terms that the manual uses instead.
var preferredTerms = map[string]string{
	`roll-outs?`:                          "deployment or rollout",
	`leads? (requests|nowhere)`:           "routes or forwards",
	`for good`:                            "permanently",
	`by (itself|themselves)`:              "automatically",
	`goes on`:                             "continues",
	`plain programs?`:                     "native process",
	`processor time`:                      "CPU time",
	`(requests|connections) from outside`: "external traffic",
	`whoever|somebody|everybody`:          "a noun such as user, client or service",
	`anew`:                                "again",
}

// TestPreferredTerms checks the manual, and through the generated reference also the help texts.
func TestPreferredTerms(t *testing.T) {
	for name, text := range markdown(t) {
		text = strings.Join(strings.Fields(text), " ")
		for pattern, preferred := range preferredTerms {
			if found := regexp.MustCompile(`(?i)\b(` + pattern + `)\b`).FindString(text); found != "" {
				t.Errorf("%s: replace %q with %s", name, found, preferred)
			}
		}
	}
}

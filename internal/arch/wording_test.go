package arch

import (
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/pages"
)

// maxPageWords limits a page of the manual. The generated reference is exempt.
const maxPageWords = 2000

func TestPagesAreShort(t *testing.T) {
	for name, text := range pages.Read(t, root(t)) {
		if n := len(strings.Fields(text)); n > maxPageWords {
			t.Errorf("%s: %d words, limit %d: split the page by topic", name, n, maxPageWords)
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

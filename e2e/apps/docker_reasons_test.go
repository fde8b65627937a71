package apps

import (
	"os"
	"strings"
	"testing"
)

// These sentences of the manual give the reasons for the differences that a sequence allows.
const (
	ownProjectFirst      = "first of these: 1. A service of its own project that shares a network with it"
	generatedAlias       = "JOB-ALIAS-1 is the first"
	generatedName        = "and `PROJECT-SERVICE-1` for the first"
	namesRestartNothing  = "Unlike on Docker, a change of `networks`, `aliases` or `container_name` restarts nothing"
	editedFileRestarts   = "the service restarts with the new version when you edit one and apply again"
	internalReachesPorts = "Unlike on Docker, it also reaches those services at their published ports"
	changedTagResolves   = "The build changes in these cases: - You change the image's name or tag."
)

// TestManualGivesReasons needs no cluster, so an edit of the manual that moves a sentence fails the short tests.
func TestManualGivesReasons(t *testing.T) { readReasons(t) }

// readReasons returns the sentences, and fails the test if the manual lacks one.
func readReasons(t *testing.T) (all string) {
	t.Helper()
	for sentence, page := range map[string]string{
		ownProjectFirst:      "reference/compose-rules.md",
		generatedAlias:       "reference/job-file.md",
		generatedName:        "reference/compose-rules.md",
		namesRestartNothing:  "reference/compose-rules.md",
		editedFileRestarts:   "migrate/compose-data.md",
		internalReachesPorts: "migrate/compose-networks.md",
		changedTagResolves:   "migrate/compose-updates.md",
	} {
		text, err := os.ReadFile("../../docs/" + page)
		must(t, err)
		if !strings.Contains(strings.Join(strings.Fields(string(text)), " "), sentence) {
			t.Fatalf("the sequences allow a difference, but docs/%s does not say %q", page, sentence)
		}
		all += sentence + "\n"
	}
	return all
}

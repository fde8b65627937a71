package health

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/state"
)

func TestEveryKindHasARank(t *testing.T) {
	constant := regexp.MustCompile(`(?m)^(?:\t|const )Problem[A-Z]\w* +(?:string +)?= "(.+?)"`)
	files, _ := filepath.Glob("../state/*.go") // the pattern is valid

	var kinds []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range constant.FindAllSubmatch(source, -1) {
			kinds = append(kinds, string(match[1]))
		}
	}

	slices.Sort(kinds)
	if diff := cmp.Diff(kinds, slices.Sorted(slices.Values(severityOrder()))); diff != "" {
		t.Errorf("severityOrder must list each Problem constant once (-constants +listed):\n%s", diff)
	}
}

func TestSortBySeverity(t *testing.T) {
	want := []state.Problem{
		{Kind: state.ProblemNoLeader},
		{Kind: state.ProblemNode, Since: 2},
		{Kind: state.ProblemNode, Since: 1},
		{Kind: state.ProblemUpgrade, Since: 3},
		{Kind: state.ProblemDNS},
		{Kind: "unknown", Since: 4},
	}

	got := slices.Clone(want)
	slices.Reverse(got)
	sortBySeverity(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

package listing

import (
	"slices"
	"testing"
)

func TestNaturalSortOrder(t *testing.T) {
	want := []string{"", "a", "a-1", "a-2", "a-10", "a-10-b", "a-11", "b"}
	got := slices.Clone(want)
	slices.Reverse(got)
	slices.SortFunc(got, compareNames)
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

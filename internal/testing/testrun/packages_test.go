package main

import (
	"slices"
	"testing"
)

func TestResultsAreReusedOnlyWithoutProgramsAndOutsideCI(t *testing.T) {
	packages, cacheable, err := listPackages("../../..")
	if err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct {
		ci, pkg string
		cached  bool
	}{
		{"", "./sched", true},
		{"true", "./sched", false},
		{"", "./dist", false},
		{"", "./e2e", false},
		{"", "./backup/restic", false},
	} {
		t.Setenv("CI", tc.ci)
		var got []bool
		for _, c := range firstTier(slices.Clone(packages), cacheable)[0].commands {
			if slices.Contains(c.packages, tc.pkg) {
				got = append(got, c.cached)
			}
		}
		if want := []bool{tc.cached}; !slices.Equal(got, want) {
			t.Errorf("CI=%s: the runs of %s are cached: %v, want %v", tc.ci, tc.pkg, got, want)
		}
	}
}

package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestWhatTheDetectorLeavesOutRunsWithoutIt(t *testing.T) {
	const pkg = "./internal/testing/testrun/testdata/detector"
	log := filepath.Join(t.TempDir(), "log")
	t.Setenv("SAMPLE_LOG", log)

	// A build tag stands in for -race, which needs a C compiler and a second build of the standard library.
	r := newRunner(io.Discard)
	if err := r.runWithDetector("../../..", "-tags=detector", []string{pkg}); err == nil {
		t.Error("the failure with the detector was lost")
	}

	text, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"Example_excluded plain\n",
		"TestExcluded plain\n",
		"TestFailsWithDetector race\n",
		"TestKilledAnywhere plain\n",
		"TestOrdinary race\n",
		"TestSkipsASubtest/part plain\n",
		"TestSkipsItself plain\n",
	}
	if diff := cmp.Diff(want, slices.Sorted(strings.Lines(string(text)))); diff != "" {
		t.Errorf("tests that ran (-want +got):\n%s", diff)
	}

	if len(r.errs) != 1 {
		t.Errorf("got the errors %v, want only that of the run with the detector", r.errs)
	}
	if len(r.skipped) != 1 || !strings.Contains(r.skipped[0], "TestAlwaysSkips") {
		t.Errorf("got the skipped tests %q, want only TestAlwaysSkips", r.skipped)
	}
}

func TestUnknownPackageIsRefused(t *testing.T) {
	t.Chdir("../../..")
	if _, err := matchPackages([]string{"./gone"}); err == nil {
		t.Error("a package that does not exist was accepted")
	}
}

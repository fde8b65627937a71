package main

import (
	"strings"
	"testing"
)

// TestUnfinishedTestFails checks that a test that crashes its package is reported with its output and counts as failed.
func TestUnfinishedTestFails(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	for _, e := range []event{
		{Action: "run", Package: "p", Test: "TestFine"}, {Action: "output", Package: "p", Test: "TestFine",
			Output: "fine\n"},
		{Action: "pass", Package: "p", Test: "TestFine"},
		{Action: "run", Package: "p", Test: "TestSkipped"}, {Action: "skip", Package: "p", Test: "TestSkipped"},
		{Action: "run", Package: "p", Test: "TestDeadly"}, {Action: "output", Package: "p", Test: "TestDeadly",
			Output: "panic: no\n"},
		{Action: "fail", Package: "p"},
		{Action: "run", Package: "q", Test: "TestWrong"}, {Action: "output", Package: "q", Test: "TestWrong",
			Output: "1, want 2\n"},
		{Action: "fail", Package: "q", Test: "TestWrong"}, {Action: "fail", Package: "q"},
	} {
		r.add(e)
	}
	if r.summarize() {
		t.Error("got success, want failure")
	}
	for _, want := range []string{
		"FAIL  p TestDeadly: did not finish\npanic: no\n", "FAIL  q TestWrong\n1, want 2\n",
		"1 passed, 2 failed, 1 skipped\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is not in:\n%s", want, out.String())
		}
	}
	if strings.Contains(out.String(), "fine") {
		t.Error("output of a passing test was printed")
	}
}

// TestSlowestTests checks that top-level tests are listed slowest first, without their subtests.
func TestSlowestTests(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	for _, e := range []event{
		{Action: "pass", Package: "p", Test: "TestQuick", Elapsed: 0.1},
		{Action: "pass", Package: "p", Test: "TestLong/part", Elapsed: 9},
		{Action: "pass", Package: "p", Test: "TestLong", Elapsed: 9.5},
	} {
		r.add(e)
	}
	if !r.summarize() {
		t.Error("got failure, want success")
	}
	want := "slow  p TestLong: 9.5s\nslow  p TestQuick: 0.1s\n3 passed, 0 failed, 0 skipped\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}

// TestFailuresAreRepeated checks that the summary repeats failure messages without their continuation lines.
func TestFailuresAreRepeated(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	for _, line := range []string{"=== RUN   TestWrong\n", "    a_test.go:7: 1, want 2\n", "        a log\n"} {
		r.add(event{Action: "output", Package: "p", Test: "TestWrong", Output: line})
	}
	r.add(event{Action: "fail", Package: "p", Test: "TestWrong"})
	r.add(event{Action: "pass", Package: "p", Test: "TestFine", Elapsed: 1})
	r.summarize()
	want := "TestFine: 1.0s\nFAIL  p TestWrong\n    a_test.go:7: 1, want 2\n1 passed, 1 failed, 0 skipped\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got\n%swant suffix\n%s", out.String(), want)
	}
}

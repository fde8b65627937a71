package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func testCrash() *CrashTail {
	return &CrashTail{Time: 7, Reason: "exit code 3", ExitCode: 3, Stderr: []string{"no <database> & no luck"},
		Stdout: []string{"begun"}}
}

// checkCrash fails the test if a crash tail exceeds its limits or contains unsafe characters.
func checkCrash(t fataler, c *CrashTail) {
	lines, size := 0, 0
	for _, line := range slices.Concat(c.Stderr, c.Stdout) {
		lines, size = lines+1, size+len(line)+1
		if !utf8.ValidString(line) || strings.ContainsFunc(line, isUnsafeRune) || len(line) > maxCrashLine {
			t.Fatalf("line %q", line)
		}
	}
	if lines > MaxCrashLines || size > MaxCrashBytes || len(c.Reason) > maxCrashReason || strings.ContainsFunc(c.Reason,
		isUnsafeRune) {
		t.Fatalf("%d lines, %d bytes, reason %q", lines, size, c.Reason)
	}
	if diff := cmp.Diff(c, c.Bound()); diff != "" {
		t.Fatalf("truncation is not idempotent (-once +twice):\n%s", diff)
	}
}

type fataler interface {
	Fatalf(format string, args ...any)
}

// TestCrashTailBounds checks that any reported crash tail is stored as short plain text, and that truncation is
// idempotent.
func TestCrashTailBounds(t *testing.T) {
	piece := rapid.OneOf(rapid.String(), rapid.SampledFrom([]string{"\x1b[31m", "\x1b]0;title\a", "\x1b", "\xff\xfe",
		"\u202e", "<&>", strings.Repeat("long ", 300)}))
	line := rapid.Custom(func(t *rapid.T) string {
		return strings.Join(rapid.SliceOfN(piece, 0, 4).Draw(t, "pieces"),
			"")
	})
	lines := rapid.SliceOfN(line, 0, 40)
	rapid.Check(t, func(t *rapid.T) {
		in := &CrashTail{Reason: line.Draw(t, "reason"), Stderr: lines.Draw(t, "stderr"),
			Stdout: lines.Draw(t, "stdout")}
		before := slices.Clone(in.Stderr)
		checkCrash(t, in.Bound())
		if !slices.Equal(before, in.Stderr) {
			t.Fatal("the input was modified")
		}
	})
	if (*CrashTail)(nil).Bound() != nil {
		t.Error("got a crash tail for empty input")
	}
}

func TestCrashTailKeepsTheLastLines(t *testing.T) {
	numbered := func(n, from int) (out []string) {
		for i := from; i < n; i++ {
			out = append(out, fmt.Sprint(i))
		}
		return out
	}
	long := strings.Repeat("é", 1000)
	for name, tc := range map[string]struct{ stderr, stdout, wantErr, wantOut []string }{
		"only one stream": {numbered(30, 0), nil, numbered(30, 10), nil},
		"the other one":   {nil, numbered(30, 0), nil, numbered(30, 10)},
		"both are long":   {numbered(30, 0), numbered(30, 0), numbered(30, 15), numbered(30, 25)},
		"little output":   {numbered(30, 0), numbered(2, 0), numbered(30, 12), numbered(2, 0)},
		"few errors":      {numbered(2, 0), numbered(30, 0), numbered(2, 0), numbered(30, 12)},
		"colours and a title": {[]string{"\x1b[1;31merror\x1b[0m: \x1b]0;x\x07no"}, nil, []string{"error: no"},
			nil},
		"an unterminated escape": {[]string{"a\x1b[12", "b\x1b]zz", "\x1b\x1b[0mc"}, nil,
			[]string{"a\ufffd[12", "b\ufffd]zz", "\ufffdc"}, nil},
		"a long line": {[]string{long}, nil, []string{strings.Repeat("é", 254) + "…"}, nil},
	} {
		got := (&CrashTail{Stderr: tc.stderr, Stdout: tc.stdout}).Bound()
		if diff := cmp.Diff(&CrashTail{Stderr: tc.wantErr, Stdout: tc.wantOut}, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// TestReportedCrashTail checks that a crash tail requires level 2, is truncated by apply, survives a task restart and
// is omitted at level 1.
func TestReportedCrashTail(t *testing.T) {
	h := newTestStore(t)
	a := h.place(h.job(testJob("a", 1)), 0, h.node("n1").ID)
	big := testCrash()
	for i := range 100 {
		big.Stderr = append(big.Stderr, strings.Repeat("<\x00", i))
	}
	tasks := map[string]TaskState{}
	for i := range 8 {
		c := *big
		c.Time = int64(i % 6)
		tasks[fmt.Sprint("task-", i)] = TaskState{State: TaskRunning, Crash: &c}
	}
	nr := NodeReport{NodeID: "n1", Boot: 1, Seq: 1, Allocs: []AllocReport{{ID: a.ID, Status: ClientRunning,
		Tasks: tasks}}}
	if got := levelOf(Report{Nodes: []NodeReport{nr}}); got != 2 {
		t.Errorf("level %d", got)
	}
	h.mustFail(Report{Time: 1, Nodes: []NodeReport{nr}}, ErrLevel)
	h.raise()
	h.must(Report{Time: 2, Nodes: []NodeReport{nr}})
	var kept []string
	for name, ts := range h.snap().Alloc(a.ID).TaskStates.Map() {
		if ts.Crash != nil {
			kept = append(kept, name)
			checkCrash(t, ts.Crash)
		}
	}
	slices.Sort(kept)
	if want := []string{"task-2", "task-3", "task-4", "task-5"}; !slices.Equal(kept, want) {
		t.Errorf("tails of %v, want those that failed last: %v", kept, want)
	}
	checkInvariants(t, h.snap())
	if plain := map[string]TaskState{"x": {State: TaskDead}}; len(WithoutCrashTails(plain)) != 1 ||
		len(WithoutCrashTails(nil)) != 0 {
		t.Error("task states without crash tails were changed")
	}
}

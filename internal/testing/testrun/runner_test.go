package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/internal/testing/tier"
)

const (
	sample = "./internal/testing/testrun/testdata/sample"
	broken = "./internal/testing/testrun/testdata/broken"
)

// runCommands runs real `go test` commands from the repository root.
func runCommands(t *testing.T, commands ...command) (*runner, error) {
	t.Helper()
	t.Setenv("GOTMPDIR", t.TempDir()) // a killed go command leaves its files behind
	for i := range commands {
		commands[i].dir = "../../.."
	}

	r := newRunner(io.Discard)
	return r, r.run([]queue{{1, commands}})
}

func TestFailures(t *testing.T) {
	for name, tc := range map[string]struct {
		command command
		want    string
	}{
		"go test is killed":        {command{env: []string{"CI=", "SAMPLE_KILL=1"}}, "signal: killed"},
		"a package does not build": {command{env: []string{"CI="}, packages: []string{broken}}, "exit status 1"},
		"CI lacks a program":       {command{env: []string{"CI=true"}}, "exit status 1"},
		"a test does not exist":    {command{tests: []string{"TestGone"}}, "TestGone did not run\nno test passed"},
	} {
		t.Run(name, func(t *testing.T) {
			tc.command.packages = append(tc.command.packages, sample)
			if _, err := runCommands(t, tc.command); err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got error %v, want %q", err, tc.want)
			}
		})
	}
}

func TestSlowTestsAreSavedAfterAFailure(t *testing.T) {
	failing := command{dir: "../../..", env: []string{"CI=true"}, flags: []string{"-short"}, packages: []string{sample}}
	path := filepath.Join(t.TempDir(), "slow.json")
	if err := newRunner(io.Discard).runAndSaveSlow([]queue{{1, []command{failing}}}, path); err == nil {
		t.Error("the failure was lost")
	}

	if text, err := os.ReadFile(path); !strings.Contains(string(text), `"TestSlow"`) {
		t.Errorf("got the list %s, %v, want TestSlow in it", text, err)
	}
}

// TestTiersRunEveryTestOnce checks that the two steps of CI run the same tests as a plain `go test`.
func TestTiersRunEveryTestOnce(t *testing.T) {
	t.Setenv("CI", "")
	t.Setenv(tier.FewRepeats, "")
	work := func(c command) (*runner, []string) {
		log := filepath.Join(t.TempDir(), "log")
		t.Setenv("SAMPLE_LOG", log)
		r, err := runCommands(t, c)
		if err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(log)
		if err != nil {
			t.Fatal(err)
		}
		return r, slices.Sorted(strings.Lines(string(text)))
	}

	_, want := work(command{packages: []string{sample}})
	r, first := work(shortTests([]string{sample}))
	_, second := work(secondTier([]string{sample}, r.slow)[1].commands[0])
	for i := range want {
		want[i] = strings.Replace(want[i], "[20]", "[3]", 1) // both tiers repeat less
	}
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(append(first, second...)))); diff != "" {
		t.Errorf("work of both tiers (-want +got):\n%s", diff)
	}

	var summary strings.Builder
	r.summarize(&summary)
	got := summary.String()
	if strings.Count(got, "SKIP") != 1 || !strings.Contains(got, "needs the program no-such-program\n3 slow tests") {
		t.Errorf("got summary\n%swant one skip with its reason, and 3 slow tests", got)
	}
}

package dist

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// fakeMake records its target, which is its last argument, and fails if $FAILING lists it.
const fakeMake = `#!/usr/bin/env bash
target=${*: -1}
echo "$target" >>"$MADE"
echo "output of $target"
[[ " $FAILING " != *" $target "* ]]
`

// ciResult is what a run of .ci/run did. The lists are sorted, because some steps run concurrently.
type ciResult struct {
	Made     []string
	Problems []string // the lines after the total time
	Code     int
}

func runCI(t *testing.T, failing string, args ...string) (result ciResult) {
	t.Helper()
	dir := t.TempDir()
	made := filepath.Join(dir, "made")
	for path, text := range map[string]string{filepath.Join(dir, "make"): fakeMake, made: ""} {
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	cmd := exec.CommandContext(t.Context(), "../.ci/run", args...)
	cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "MADE=" + made, "FAILING=" + failing}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatal(err)
	}
	result.Code = cmd.ProcessState.ExitCode()

	targets, err := os.ReadFile(made)
	if err != nil {
		t.Fatal(err)
	}
	result.Made = slices.Sorted(strings.FieldsSeq(string(targets)))
	for _, target := range result.Made {
		if !strings.Contains(string(out), "output of "+target+"\n") {
			t.Errorf("the output of %s is missing in:\n%s", target, out)
		}
	}

	_, end, _ := strings.Cut(string(out), "\ntotal: ")
	_, problems, _ := strings.Cut(end, "\n")
	for line := range strings.Lines(problems) {
		result.Problems = append(result.Problems, strings.Join(strings.Fields(line), " "))
	}
	slices.Sort(result.Problems)
	return result
}

func TestCIRunsEveryStepThatCanRun(t *testing.T) {
	all := []string{"build", "check", "deps", "test", "test-build", "test-rest", "test-ui"}
	needBuild := []string{
		"NOT RUN test, which needs build", "NOT RUN test-build, which needs build",
		"NOT RUN test-rest, which needs build", "NOT RUN test-ui, which needs build",
	}

	for failing, want := range map[string]ciResult{
		"":                   {all, nil, 0},
		"test":               {all, []string{"FAIL test"}, 1},
		"check":              {all, []string{"FAIL check"}, 1},
		"test-build":         {all, []string{"FAIL test-build"}, 1},
		"test test-ui check": {all, []string{"FAIL check", "FAIL test", "FAIL test-ui"}, 1},

		"build": {[]string{"build", "check", "deps"}, slices.Concat([]string{"FAIL build"}, needBuild), 1},
		"deps": {[]string{"check", "deps"},
			slices.Concat([]string{"FAIL deps", "NOT RUN build, which needs deps"}, needBuild), 1},
	} {
		if diff := cmp.Diff(want, runCI(t, failing)); diff != "" {
			t.Errorf("with the failing steps %q (-want +got):\n%s", failing, diff)
		}
	}
}

func TestCIRunsTheNightlyPartsOnRequest(t *testing.T) {
	for part, target := range map[string]string{"race": "race-core", "repeats": "test-full"} {
		want := ciResult{Made: []string{"build", "deps", target}}
		if diff := cmp.Diff(want, runCI(t, "", part)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", part, diff)
		}
	}
}

func TestCIRefusesUnknownParts(t *testing.T) {
	for _, args := range [][]string{{"tests"}, {"checks", "ui"}} {
		if diff := cmp.Diff(ciResult{Code: 2}, runCI(t, "", args...)); diff != "" {
			t.Errorf("%q (-want +got):\n%s", args, diff)
		}
	}
}

// TestWorkflowRunsEveryStepOnce checks that the jobs on GitHub together do the same as .ci/run without arguments.
func TestWorkflowRunsEveryStepOnce(t *testing.T) {
	workflow, err := os.ReadFile("../.github/workflows/ci.yml")
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, match := range regexp.MustCompile(`(?m)^ +part: (\S+)$`).FindAllStringSubmatch(string(workflow), -1) {
		result := runCI(t, "", match[1])
		if result.Code != 0 {
			t.Errorf("the part %s exits with %d: %q", match[1], result.Code, result.Problems)
		}
		got = append(got, result.Made...)
	}
	slices.Sort(got)

	isSetup := func(target string) bool { return target == "deps" || target == "build" }
	want := runCI(t, "").Made
	if diff := cmp.Diff(slices.DeleteFunc(want, isSetup), slices.DeleteFunc(got, isSetup)); diff != "" {
		t.Errorf("steps of the workflow (-want +got):\n%s", diff)
	}
}

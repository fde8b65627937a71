package main

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/story"
)

func TestCommandsInLine(t *testing.T) {
	commands := []command{{Path: "drover"}, {Path: "drover job"}, {Path: "drover job status"}, {Path: "drover version"},
		{Path: "drover alloc"}, {Path: "drover alloc logs"}}
	for line, want := range map[string][]string{
		"drover job status -o json web":                  {"drover job status"},
		"drover job status | by 2":                       {"drover job status"},
		"timeout 3 drover job status -w > $TMP/x; cat x": {"drover job status"},
		"script -qec 'drover alloc logs -f x' /dev/null": {"drover alloc logs"},
		"drover alloc logs $(drover job status -o name)": {"drover alloc logs", "drover job status"},
		"cat x.hcl | drover -namespace=team job stat -":  {"drover job"},
		"drover":                              {"drover"},
		"echo no-drover-here $TMP/drover.hcl": nil,
	} {
		var got []string
		for _, c := range story.Calls("drover", line) {
			got = append(got, commandPath(commands, c))
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestCoverageGaps(t *testing.T) {
	commands := []command{{Path: "drover", Holder: true}, {Path: "drover version", JSON: true}, {Path: "drover run"}}
	proofs := map[string]*story.Coverage{}
	story.AddCoverage(proofs, "drover", "$ drover version\nDrover 1\n\n$ drover version x\nError: no\n[exit 1]\n\n"+
		"$ drover nope\nError: no\n[exit 127]\n\n$ drover run | tail -1\nError: no\n",
		func(words []string) string { return commandPath(commands, words) })
	want := []string{"drover version: no story with --json", "drover run: no story in which it succeeds",
		"drover run: no story in which it is used wrongly"}
	if got := missingCases(proofs, commands); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestEveryExampleRuns checks that each job file in examples/ is used by a story or an end-to-end test.
func TestEveryExampleRuns(t *testing.T) {
	var sources strings.Builder
	for _, pattern := range []string{"testdata/*.txt", "../*_test.go"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatal(pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			sources.Write(text)
		}
	}
	examples, err := filepath.Glob("../../examples/*.nomad.hcl")
	if err != nil || len(examples) == 0 {
		t.Fatal("no examples found", err)
	}
	for _, file := range examples {
		if filepath.Base(file) == "postgres.nomad.hcl" {
			continue // needs an image of PostgreSQL; e2e/manual builds one and runs the commands in the file's header
		}
		if name := "examples/" + filepath.Base(file); !strings.Contains(sources.String(), name) {
			t.Errorf("no story or test runs %s", name)
		}
	}
}

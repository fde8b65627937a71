package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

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

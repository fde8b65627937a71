package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/internal/testing/story"
)

// command is a command of the binary, as `docs tree` lists it.
type command struct {
	Path   string
	JSON   bool
	Holder bool
}

// coverageGaps returns the commands and cases that no story covers.
func coverageGaps(ctx context.Context, o options) ([]string, error) {
	out, err := exec.CommandContext(ctx, o.drover, "docs", "tree", "--json").Output()
	if err != nil {
		return nil, fmt.Errorf("list the commands: %w", err)
	}
	var commands []command
	if err := json.Unmarshal(out, &commands); err != nil {
		return nil, fmt.Errorf("list the commands: %w", err)
	}
	paths, err := filepath.Glob(filepath.Join(o.stories, "*.txt"))
	if err != nil {
		return nil, err
	}
	proofs := map[string]*story.Coverage{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		story.AddCoverage(proofs, "drover", string(text), func(words []string) string {
			return commandPath(commands, words)
		})
	}
	return missingCases(proofs, commands), nil
}

// commandPath returns the path of the command that words invoke.
func commandPath(commands []command, words []string) string {
	path := "drover"
	for _, w := range words {
		if strings.HasPrefix(w, "-") {
			continue
		}
		if !slices.ContainsFunc(commands, func(c command) bool { return c.Path == path+" "+w }) {
			break
		}
		path += " " + w
	}
	return path
}

func missingCases(proofs map[string]*story.Coverage, commands []command) []string {
	var out []string
	for _, c := range commands {
		p := proofs[c.Path]
		if p == nil {
			p = &story.Coverage{}
		}
		if !p.Success && !c.Holder {
			out = append(out, c.Path+": no story in which it succeeds")
		}
		if !p.Failure {
			out = append(out, c.Path+": no story in which it is used wrongly")
		}
		if c.JSON && !p.JSON {
			out = append(out, c.Path+": no story with --json")
		}
	}
	return out
}

// difference returns a diff of two texts, or "" if they are equal.
func difference(want, got string) string {
	if want == got {
		return ""
	}
	return cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n"))
}

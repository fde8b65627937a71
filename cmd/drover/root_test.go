package main

import (
	"slices"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// TestAgentCommandsHaveNoSiblings checks that a running agent does not keep the whole command tree, and that its
// command is the same as in the whole tree.
func TestAgentCommandsHaveNoSiblings(t *testing.T) {
	whole := newRoot(cli.NewApp(nil, nil, nil))
	for _, name := range []string{"agent", "join", "up"} {
		root := rootFor(cli.NewApp(nil, nil, nil), []string{name, "--config", "/etc/drover.d"})
		var names []string
		for _, cmd := range root.Commands() {
			names = append(names, cmd.Name())
		}
		if !slices.Equal(names, slices.Sorted(slices.Values([]string{name, "help"}))) {
			t.Fatalf("drover %s builds the commands %v", name, names)
		}
		got, want := cli.Subcommand(root, name).UsageString(), cli.Subcommand(whole, name).UsageString()
		if got != want {
			t.Errorf("usage of drover %s:\n%s\nwant:\n%s", name, got, want)
		}
	}
}

package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// TestForeignCommands checks that the hints for other tools' commands suggest only commands that exist, and that no
// hint shadows a Drover command.
func TestForeignCommands(t *testing.T) {
	root := newRoot(cli.NewApp(nil, nil, nil))
	for word, hint := range cli.ForeignCommands() {
		if cli.Subcommand(root, word) != nil {
			t.Errorf("%s is a command: remove its hint", word)
		}
		for _, m := range regexp.MustCompile("`(?:[^`|]* \\| )?(drover [^`]*)`").FindAllStringSubmatch(hint, -1) {
			if err := knownCommand(m[1]); err != nil {
				t.Errorf("%s: `%s`: %v", word, m[1], err)
			}
		}
	}
	for line, want := range map[string]string{
		"drain -enable -yes n1":           "`drover node eligibility --disable <node>` stops new placements on a node",
		"drain n1":                        "`drover node drain <node>` also migrates its allocations",
		"cordon n1":                       "eligibility --disable",
		"secret ls":                       "did you mean `drover var`?",
		"pvc create x":                    "Create a volume with `drover volume create <name>`",
		"swarm init":                      "`drover up`",
		"node update --availability x n1": "stops new placements on a node",
		"restart web":                     "did you mean `drover alloc restart` or `drover job restart`?",
		"members":                         "did you mean `drover server members`?",
		"get pods":                        "did you mean `drover status`?",
		"operator backup":                 "`drover operator snapshot save <file>`",
		"logout":                          "`drover context delete <name>`",
		"statsu":                          "did you mean `drover status`?",
		"nothing at all":                  "See `drover --help`",
	} {
		var out lockedBuffer
		code := execute(t.Context(), cli.NewApp(strings.NewReader(""), &out, &out), strings.Fields(line))
		if code != cli.ExitUnknownCommand || !strings.Contains(out.String(), want) {
			t.Errorf("drover %s: exit %d, want %d and %q\n%s", line, code, cli.ExitUnknownCommand, want, out.String())
		}
	}
}

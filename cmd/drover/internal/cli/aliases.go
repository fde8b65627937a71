package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// synonyms returns the aliases that a verb has under every noun, for users of Nomad, Docker and kubectl.
func synonyms() map[string][]string {
	return map[string][]string{
		"list":   {"ls"},
		"delete": {"rm", "remove"},
		"remove": {"rm", "delete"},
		"info":   {"inspect", "describe"},
		"status": {"describe"},
	}
}

// Aliases returns the additional aliases of individual commands.
func Aliases() map[string][]string {
	return map[string][]string{
		"status":                    {"list", "ls"},
		"job status":                {"list", "ls"},
		"job allocs":                {"ps"},
		"job stop":                  {"delete", "rm", "remove"}, // these imply --purge
		"alloc status":              {"list", "ls", "inspect"},
		"node status":               {"list", "ls", "inspect"},
		"server members":            {"list", "ls"},
		"volume status":             {"inspect"},
		"var purge":                 {"delete", "rm", "remove"},
		"invite revoke":             {"delete", "rm", "remove"},
		"job tag unset":             {"delete", "rm", "remove"},
		"job advice":                {"recommendations"},
		"node room":                 {"capacity"},
		"server wanted":             {"count"},
		"operator raft remove-peer": {"delete", "rm", "remove"},
		"context show":              {"inspect"},
		"acl token delete":          {"revoke"},
		"operator raft list-peers":  {"list", "ls"},
	}
}

// AddAliases adds aliases to the commands below parent. An alias never overrides the name of an existing command.
func AddAliases(parent *cobra.Command) { addAliases(parent, Aliases(), synonyms()) }

func addAliases(parent *cobra.Command, byPath, byName map[string][]string) {
	for _, cmd := range parent.Commands() {
		_, path, _ := strings.Cut(cmd.CommandPath(), " ")
		for _, alias := range slices.Concat(byPath[path], byName[cmd.Name()]) {
			if Subcommand(parent, alias) == nil {
				cmd.Aliases = append(cmd.Aliases, alias)
			}
		}
		addAliases(cmd, byPath, byName)
	}
}

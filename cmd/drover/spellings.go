package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// synonyms are the aliases of a verb under every noun, as users of Nomad, Docker and kubectl type them.
func synonyms() map[string][]string {
	return map[string][]string{
		"list":   {"ls"},
		"delete": {"rm", "remove"},
		"remove": {"rm", "delete"},
		"info":   {"inspect", "describe"},
		"status": {"describe"},
	}
}

// spellings are the further aliases of single commands.
func spellings() map[string][]string {
	return map[string][]string{
		"status":                   {"list", "ls"},
		"job status":               {"list", "ls"},
		"job allocs":               {"ps"},
		"job stop":                 {"delete", "rm", "remove"}, // these imply --purge
		"alloc status":             {"list", "ls", "inspect"},
		"node status":              {"list", "ls", "inspect"},
		"server members":           {"list", "ls"},
		"volume status":            {"inspect"},
		"var purge":                {"delete", "rm", "remove"},
		"invite revoke":            {"delete", "rm", "remove"},
		"context show":             {"inspect"},
		"acl token delete":         {"revoke"},
		"operator raft list-peers": {"list", "ls"},
	}
}

// addAliases gives the commands below parent their aliases. A word that already names a command keeps its meaning.
func addAliases(parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		_, path, _ := strings.Cut(cmd.CommandPath(), " ")
		for _, alias := range slices.Concat(spellings()[path], synonyms()[cmd.Name()]) {
			if subCommand(parent, alias) == nil {
				cmd.Aliases = append(cmd.Aliases, alias)
			}
		}
		addAliases(cmd)
	}
}

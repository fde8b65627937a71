package main

import (
	"strings"

	"github.com/spf13/cobra"
)

// Groups of commands in the first help page.
const (
	groupNouns = "nouns"
	groupShort = "short"
	groupOther = "other"
)

// Annotations of commands.
const (
	offline = "offline" // asks no agent, so it has no global flags
	holder  = "holder"  // only holds other commands
)

// newRoot builds the command tree.
func newRoot(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "drover",
		Short: "Run containers on a cluster of nodes",
		Long: `Drover runs containers and programs on a cluster of nodes. Every node runs the
same agent; a few of them, the servers, replicate the state of the cluster. When a
node dies, its allocations are placed on other nodes.`,
		Example: `  drover agent --dev             # start a cluster of one node
  drover job init                # write an example job file
  drover job run hello.nomad.hcl
  drover job status hello`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       versionLine(),
		Args:          cobra.ArbitraryArgs,
		RunE:          helpOrUnknown,
		Annotations:   map[string]string{holder: "true"},
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			return a.prepare(cmd)
		},
	}
	root.SetOut(a.out)
	root.SetErr(a.err)
	root.SetIn(a.in)
	root.SetVersionTemplate("{{.Version}}\n")
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetFlagErrorFunc(flagError)
	root.SetUsageTemplate(usageTemplate)
	a.addGlobalFlags(root.PersistentFlags())
	ignore(root.PersistentFlags(), "client-cert", "client-key", "tls-skip-verify")
	_ = root.RegisterFlagCompletionFunc("context",
		func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
			return a.completeContexts(cmd, nil, word)
		})
	_ = root.RegisterFlagCompletionFunc("namespace", a.completeNamespaces)
	root.AddGroup(&cobra.Group{ID: groupNouns, Title: "Commands:"}, &cobra.Group{ID: groupShort, Title: "Shortcuts:"},
		&cobra.Group{ID: groupOther, Title: "Other commands:"})
	root.AddCommand(commands(a)...)
	root.SetHelpCommand(newHelp(a))
	root.InitDefaultHelpCmd()
	finish(root)
	addAliases(root)
	return root
}

// finish completes every command with what it has not set.
func finish(cmd *cobra.Command) {
	if cmd.ValidArgsFunction == nil && !strings.Contains(cmd.Use, "file") && !strings.Contains(cmd.Use, "path") &&
		!cmd.HasSubCommands() && len(cmd.ValidArgs) == 0 {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	cmd.InitDefaultHelpFlag()
	if f := cmd.Flags().Lookup("help"); f != nil {
		f.Usage = "show this help"
	}
	for _, sub := range cmd.Commands() {
		finish(sub)
	}
}

// usageTemplate is a help page below its description. Only the first page explains the global flags.
const usageTemplate = `Usage:{{if .Runnable}}{{if index .Annotations "holder"}}
  {{.CommandPath}} <command>{{else}}
  {{.UseLine}}{{end}}{{end}}{{if .Aliases}}

Aliases:
  {{.NameAndAliases}}{{end}}{{if .HasExample}}

Examples:
{{.Example}}{{end}}{{if .HasAvailableSubCommands}}{{$cmds := .Commands}}{{if eq (len .Groups) 0}}

Commands:{{range $cmds}}{{if .IsAvailableCommand}}
  {{rpad .Name .NamePadding }}  {{.Short}}{{end}}{{end}}{{else}}{{range $group := .Groups}}

{{$group.Title}}{{range $cmds}}{{if (and (eq .GroupID $group.ID) .IsAvailableCommand)}}
  {{rpad .Name .NamePadding }}  {{.Short}}{{end}}{{end}}{{end}}{{end}}{{end}}{{if and
  .HasAvailableLocalFlags .HasParent}}

Flags:
{{.LocalNonPersistentFlags.FlagUsages | trimTrailingWhitespaces}}{{end}}{{if not .HasParent}}

Global flags:
{{.PersistentFlags.FlagUsages | trimTrailingWhitespaces}}{{else if not (index .Annotations "offline")}}

Global flags (see "drover --help"):
  --address --namespace -A --region --token --context --no-color --force-color{{end}}{{if .HasAvailableSubCommands}}

Run "{{.CommandPath}} <command> --help" for more about a command.{{end}}
`

// helpOrUnknown is the RunE of commands that only hold others.
func helpOrUnknown(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return cmd.Help()
	}
	return unknownVerb(cmd, args[0])
}

func newHelp(a *app) *cobra.Command {
	return &cobra.Command{
		Use:         "help [command]",
		Short:       "Show help for a command",
		Example:     "  drover help job run",
		Annotations: map[string]string{offline: "true"},
		Args:        cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			about := cmd.Root()
			for _, word := range args {
				sub := subCommand(about, word)
				if sub == nil {
					return unknownVerb(about, word)
				}
				about = sub
			}
			about.SetOut(a.out)
			return about.Help()
		},
	}
}

// noun is a command that only holds others.
func noun(use, short, example string, verbs ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Example: example, Args: cobra.ArbitraryArgs, RunE: helpOrUnknown,
		Annotations: map[string]string{holder: "true"},
	}
	cmd.AddCommand(verbs...)
	return cmd
}

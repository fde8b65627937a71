package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/daemon"
)

// Command groups on the top-level help page.
const (
	groupNouns = "nouns"
	groupShort = "short"
	groupOther = "other"
)

// newRoot builds the command tree.
func newRoot(a *cli.App) *cobra.Command { return newRootWith(a, commands(a)...) }

// rootFor builds the part of the command tree that a command line needs. A command that runs an agent gets no
// siblings, because the agent would keep them in memory for as long as it runs.
func rootFor(a *cli.App, args []string) *cobra.Command {
	if len(args) > 0 {
		switch args[0] {
		case "agent":
			return newRootWith(a, daemon.NewAgentCommand(a))
		case "join":
			return newRootWith(a, daemon.NewJoinCommand(a))
		case "up":
			return newRootWith(a, daemon.NewUpCommand(a))
		}
	}
	return newRoot(a)
}

// newRootWith builds a command tree with the given top-level commands.
func newRootWith(a *cli.App, cmds ...*cobra.Command) *cobra.Command {
	a.CheckJob, a.StartHint = agent.CheckJob, daemon.StartHint

	root := &cobra.Command{
		Use:   "drover",
		Short: "Run containers on a cluster of nodes",
		Long: `Drover runs containers and native processes on a cluster of nodes. Every node runs
the same agent. A few nodes, the servers, replicate the cluster state. When a node
fails, its allocations are rescheduled on other nodes.`,
		Example: `  drover agent --dev             # start a single-node development cluster
  drover job init                # write an example job file
  drover job run hello.nomad.hcl
  drover job status hello`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       cli.VersionLine(),
		Args:          cobra.ArbitraryArgs,
		RunE:          cli.RunGroup,
		Annotations:   map[string]string{cli.AnnotationGroup: "true"},
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			return a.Prepare(cmd)
		},
	}
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	root.SetIn(a.In)
	root.SetVersionTemplate("{{.Version}}\n")
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetFlagErrorFunc(cli.FlagError)
	root.SetUsageTemplate(usageTemplate)
	a.AddGlobalFlags(root.PersistentFlags())
	cli.AddIgnoredFlags(root.PersistentFlags(), "client-cert", "client-key", "tls-skip-verify")
	_ = root.RegisterFlagCompletionFunc("context",
		func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
			return a.CompleteContexts(cmd, nil, word)
		})
	_ = root.RegisterFlagCompletionFunc("namespace", a.CompleteNamespaceFlag)
	root.AddGroup(&cobra.Group{ID: groupNouns, Title: "Commands:"}, &cobra.Group{ID: groupShort, Title: "Shortcuts:"},
		&cobra.Group{ID: groupOther, Title: "Other commands:"})
	root.AddCommand(cmds...)
	root.SetHelpCommand(newHelp(a))
	root.InitDefaultHelpCmd()
	applyDefaults(root)
	cli.AddAliases(root)
	return root
}

// applyDefaults sets the default completion and the help flag on cmd and its descendants.
func applyDefaults(cmd *cobra.Command) {
	if cmd.ValidArgsFunction == nil && !strings.Contains(cmd.Use, "file") && !strings.Contains(cmd.Use, "path") &&
		!cmd.HasSubCommands() && len(cmd.ValidArgs) == 0 {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	cmd.InitDefaultHelpFlag()
	if f := cmd.Flags().Lookup("help"); f != nil {
		f.Usage = "show this help"
	}
	for _, sub := range cmd.Commands() {
		applyDefaults(sub)
	}
}

// usageTemplate renders the part of a help page below the description. Only the top-level page describes the global
// flags.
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

func newHelp(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:         "help [command]",
		Short:       "Show help for a command",
		Example:     "  drover help job run",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			target := cmd.Root()
			for _, word := range args {
				sub := cli.Subcommand(target, word)
				if sub == nil {
					return cli.UnknownCommandError(target, word)
				}
				target = sub
			}
			target.SetOut(a.Out)
			return target.Help()
		},
	}
}

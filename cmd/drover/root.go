package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/daemon"
	"github.com/drover-io/drover/jobspecs/jobcheck"
)

// Command groups in `help all` and in the reference.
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
	a.CheckJob, a.StartHint = jobcheck.Check, daemon.StartHint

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
	root.SetUsageFunc(writeUsage)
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
	acceptAllRegions(a, root)
	applyDefaults(root)
	cli.AddAliases(root)
	return root
}

// acceptAllRegions makes the commands below that only need to be repeated in each region accept --region '*'.
func acceptAllRegions(a *cli.App, root *cobra.Command) {
	cli.Walk(root, func(cmd *cobra.Command) {
		switch strings.TrimPrefix(cmd.CommandPath(), "drover ") {
		case "job status", "status", "node status", "service list", "health":
			a.ListInAllRegions(cmd, 0)
		case "ps":
			a.ListInAllRegions(cmd, 1)
		case "acl token delete", "acl policy apply", "namespace apply", "var put", "image import",
			"sso allow", "sso deny", "sso remove", "sso revoke":
			a.RepeatInAllRegions(cmd)
		}
	})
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

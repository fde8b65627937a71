package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// usageTemplate is the template of writeUsage. Only the top-level page describes the global flags.
const usageTemplate = `Usage:{{if .Runnable}}{{if index .Annotations "holder"}}
  {{.CommandPath}} <command>{{else}}
  {{.UseLine}}{{end}}{{end}}{{if .Aliases}}

Aliases:
  {{.NameAndAliases}}{{end}}{{if .HasExample}}

Examples:
{{.Example}}{{end}}{{if .HasAvailableSubCommands}}{{commands}}{{end}}{{if and
  .HasAvailableLocalFlags .HasParent}}

Flags:
{{flags .LocalNonPersistentFlags}}{{end}}{{if not .HasParent}}

Global flags:
{{flags .PersistentFlags}}{{else if not (index .Annotations "offline")}}

Global flags (see "drover --help"):
  --address --namespace -A --region --token --context --no-color --force-color{{end}}{{if .HasAvailableSubCommands}}

Run "{{.CommandPath}} <command> --help" for more about a command.{{end}}{{if not .HasParent}}
Run "drover help all" to list all commands.{{end}}
`

func newHelp(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:         "help [command|all]",
		Short:       "Show help for a command, or list all commands",
		Example:     "  drover help job run\n  drover help all",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			target := cmd.Root()
			if slices.Equal(args, []string{"all"}) {
				_, err := fmt.Fprintf(a.Out, "%s\n\nRun \"drover <command> --help\" for more about a command.\n",
					strings.TrimSpace(allCommands(target)))
				return err
			}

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

// commonCommands returns the commands of the top-level help page, grouped by task.
func commonCommands(root *cobra.Command) string {
	return section(root, "Set up a cluster:", "up", "join", "invite", "login") +
		section(root, "Deploy applications:", "deploy", "job", "var", "volume") +
		section(root, "Inspect and debug:", "status", "why", "logs", "exec") +
		section(root, "Operate the cluster:", "health", "doctor", "node", "upgrade", "ui")
}

// allCommands returns the text of `help all`.
func allCommands(root *cobra.Command) (text string) {
	for _, group := range root.Groups() {
		text += section(root, group.Title, subcommandNames(root, group.ID)...)
	}
	return text
}

// listedAliases returns the descriptions of the aliases that help pages show like commands.
func listedAliases() map[string]string {
	return map[string]string{
		"drover job list":   "List jobs (`job status`)",
		"drover job delete": "Stop a job and delete it (`job stop --purge`)",
		"drover alloc list": "List allocations (`alloc status`)",
		"drover node list":  "List nodes (`node status`)",
		"drover var delete": "Delete a variable and all its versions (`var purge`)",
	}
}

// subcommandNames returns the sorted names to list for a group of subcommands.
func subcommandNames(parent *cobra.Command, groupID string) (names []string) {
	for _, cmd := range parent.Commands() {
		if cmd.GroupID != groupID || !cmd.IsAvailableCommand() {
			continue
		}

		names = append(names, cmd.Name())
		for _, alias := range cmd.Aliases {
			if listedAliases()[parent.CommandPath()+" "+alias] != "" {
				names = append(names, alias)
			}
		}
	}
	slices.Sort(names)
	return names
}

// section formats subcommands of parent below a title. It skips those that rootFor has left out.
func section(parent *cobra.Command, title string, names ...string) string {
	text := "\n\n" + title
	for _, name := range names {
		if cmd := cli.Subcommand(parent, name); cmd != nil {
			description := cmp.Or(listedAliases()[parent.CommandPath()+" "+name], cmd.Short)
			text += fmt.Sprintf("\n  %-*s  %s", cmd.NamePadding(), name, description)
		}
	}
	return text
}

// writeUsage prints the part of a help page below the description.
func writeUsage(cmd *cobra.Command) error {
	commands := func() string {
		if !cmd.HasParent() {
			return commonCommands(cmd)
		}
		return section(cmd, "Commands:", subcommandNames(cmd, "")...)
	}
	flags := func(set *pflag.FlagSet) string { return strings.TrimRight(flagUsages(set), " \n") }

	t, err := template.New("usage").Funcs(template.FuncMap{"commands": commands, "flags": flags}).Parse(usageTemplate)
	if err != nil {
		return err
	}
	return t.Execute(cmd.OutOrStderr(), cmd)
}

// flagUsages is like set.FlagUsages, but does not append [=true|false] to every boolean flag.
func flagUsages(set *pflag.FlagSet) string {
	plain := pflag.NewFlagSet("", pflag.ContinueOnError)
	plain.SortFlags = set.SortFlags
	set.VisitAll(func(f *pflag.Flag) {
		shown := *f
		if f.Value.Type() == "bool" {
			shown.Value = plainBool{f.Value}
		}
		plain.AddFlag(&shown)
	})
	return plain.FlagUsages()
}

// plainBool is a boolean flag that pflag prints without its values.
type plainBool struct{ pflag.Value }

func (plainBool) Type() string     { return "boolfunc" }
func (plainBool) IsBoolFlag() bool { return true }

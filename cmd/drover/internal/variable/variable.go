package variable

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// NewCommand returns the `var` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("var",
		"Manage variables, the cluster's encrypted store for secrets and settings",
		"  drover var put app/db user=bob password=@password.txt\n  drover var get app/db",
		newVarPut(a),
		newVarSet(a),
		newVarUnset(a),
		newVarGet(a),
		newVarList(a),
		newVarHistory(a),
		newVarRevert(a),
		newVarPurge(a),
		newVarImport(a),
	), "vars", "variable", "secret", "secrets", "configmap", "vault", "kv")
}

// addOutAlias adds --out, Nomad's name for --output, as a hidden alias.
func addOutAlias(cmd *cobra.Command, s *cli.Output) {
	cmd.Flags().Var(&s.Format, "out", "alias for --output")
	_ = cmd.Flags().MarkHidden("out") // cannot fail: the flag is defined above
}

func newVarList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Path"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "list [prefix]",
		Short:      "List variables without their values",
		Example:    "  drover var list\n  drover var list app/",
		SuggestFor: []string{"ls", "status"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			q := r.ListOptions()
			q.Prefix = strings.Join(args, "")
			all, err := cli.FetchAll(ctx, r, q, c.Variables)
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, cli.List[api.VariableMetadata]{
				Items: all, Empty: "No variables. Create one with: drover var put app/db user=bob",
				Name: func(v api.VariableMetadata) string { return v.Path },
				Columns: []cli.Column[api.VariableMetadata]{
					{Header: "Path", Cell: func(v api.VariableMetadata) string { return v.Path }},
					{Header: "Namespace", Cell: func(v api.VariableMetadata) string { return v.Namespace }},
					{Header: "Version", Cell: variableVersion},
					{Header: "Modified", Time: func(v api.VariableMetadata) int64 { return v.ModifyTime }},
				},
			})
		}),
		ValidArgsFunction: completeVars(a),
	}
	s.AddFlags(cmd)
	addOutAlias(cmd, &s)
	r.AddFilterFlags(cmd)
	return cmd
}

func variableVersion(v api.VariableMetadata) string { return strconv.FormatUint(v.Version, 10) }

func newVarGet(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "{{.Items.password}}"}
	var item string
	var version cli.OptionalUint
	cmd := &cobra.Command{
		Use:   "get <path>",
		Short: "Show a variable and its values",
		Long: `Show a variable and its values. For scripts and pipes, --item prints a single value
without a trailing newline. "Old Value In" lists the allocations that have not applied
the current value yet.`,
		Example: `  drover var get app/db
  drover var get --item password app/db
  drover var get --version 2 app/db`,
		SuggestFor: []string{"show", "read", "info", "describe", "cat"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			v, _, err := c.Variable(ctx, args[0], version.Value, api.QueryOptions{})
			if err != nil {
				return err
			}
			if item != "" {
				value, found := v.Items[item]
				if !found {
					return fmt.Errorf("variable %s has no item %q; its items are %s", v.Path, item,
						strings.Join(cli.SortedKeys(v.Items), ", "))
				}
				_, err := io.WriteString(a.ByteStream(a.Out), value)
				return err
			}
			return s.PrintNamed(a.Out, v, v.Path, func(w io.Writer) error { return writeVariable(w, v) })
		}),
		ValidArgsFunction: completeVars(a),
	}
	s.AddFlags(cmd)
	addOutAlias(cmd, &s)
	cmd.Flags().StringVar(&item, "item", "", "print only the value of this `item`")
	cmd.Flags().Var(&version, "version", "show an earlier `version`")
	return cmd
}

func writeVariable(w io.Writer, v *api.Variable) error {
	pairs := []string{"Path", v.Path, "Namespace", v.Namespace, "Version", strconv.FormatUint(v.Version, 10),
		"Modify Index", strconv.FormatUint(v.ModifyIndex, 10)}
	var stale []string
	for _, x := range v.StaleAllocations {
		stale = append(stale, fmt.Sprintf("%s (%s)", x.Name, cli.ShortID(x.ID, false)))
	}
	if len(stale) > 0 {
		pairs = append(pairs, "Old Value In", cli.JoinNames(stale))
	}
	if err := cli.WriteKeyValues(w, pairs...); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nItems")
	for _, name := range cli.SortedKeys(v.Items) {
		if _, err := fmt.Fprintf(w, "%s = %s\n", cli.OneLine(name), cli.OneLine(v.Items[name])); err != nil {
			return err
		}
	}
	return nil
}

func newVarHistory(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Version"}
	cmd := &cobra.Command{
		Use:     "history <path>",
		Short:   "List the versions of a variable",
		Long:    "List the stored versions of a variable, newest first. Up to ten versions are kept.",
		Example: "  drover var history app/db",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			all, _, err := c.VariableHistory(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, cli.List[api.VariableMetadata]{
				Items: all, Name: variableVersion,
				Columns: []cli.Column[api.VariableMetadata]{
					{Header: "Version", Cell: variableVersion},
					{Header: "Modified", Time: func(v api.VariableMetadata) int64 { return v.ModifyTime }},
				},
			})
		}),
		ValidArgsFunction: completeVars(a),
	}
	s.AddFlags(cmd)
	addOutAlias(cmd, &s)
	return cmd
}

func completeVars(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
			all, _, err := c.Variables(ctx, api.QueryOptions{Prefix: word, PerPage: 50})
			var out []string
			for _, v := range all {
				out = append(out, v.Path)
			}
			return out, err
		})
	}
}

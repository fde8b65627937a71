package variable

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
)

func newVarPut(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "ModifyIndex"}
	var checkIndex cli.OptionalUint
	var force bool
	cmd := &cobra.Command{
		Use:   "put <path> <item=value>...",
		Short: "Create a variable, or replace all its items",
		Long: `Create or update a variable. The given items replace all existing items. To keep
the other items, use "drover var set".

A value of @file is read from that file, and - from standard input. To start a value
with a literal @, write \@. Instead of item=value pairs, you can pass - or @file with a
JSON object of items. Every byte is stored, including a final newline.

Tasks read variables in templates: {{ with nomadVar "app/db" }}{{ .password }}{{ end }}.
Running tasks receive the new values in a rolling update, as their update block allows.`,
		Example: `  drover var put app/db user=bob password=@password.txt
  printf %s "$PASSWORD" | drover var put app/db user=bob password=-
  drover var put --check-index 0 app/db user=bob`,
		SuggestFor: []string{"create", "write", "apply"},
		Args:       cli.RangeArgs(2, maxVarItems),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			items, err := a.ReadItems(args[1:], false)
			if err != nil {
				return err
			}
			v, err := c.PutVariable(ctx, args[0], items, checkIndex.Value, api.WriteOptions{})
			if err != nil {
				return err
			}
			if len(v.Dropped) > 0 {
				fmt.Fprintf(a.Err, "Warning: removed %s: %s. Undo with `%s`; `drover var set` keeps other items.\n",
					cli.Plural(len(v.Dropped), "item"), cli.OneLine(strings.Join(v.Dropped, ", ")),
					a.CommandLine("var revert", v.Namespace, v.Path))
			}
			defer warnOfEnvFile(ctx, a, c, &v.VariableMetadata, items)
			defer printVariableUsers(ctx, a, c, &v.VariableMetadata)
			return s.Print(a.Out, v, func(w io.Writer) error { return writeVariableSummary(w, v) })
		}),
		ValidArgsFunction: completeVars(a),
	}
	s.AddFlags(cmd)
	addOutAlias(cmd, &s)
	cmd.Flags().Var(&checkIndex, "check-index",
		"write only if the variable has this modify `index`; 0 means it must not exist")
	cmd.Flags().BoolVar(&force, "force", false,
		"accepted for compatibility: without --check-index, the variable is always written")
	_ = cmd.Flags().MarkHidden("force") // cannot fail: the flag is defined above
	return cmd
}

// maxVarItems limits the number of arguments of `var put`.
const maxVarItems = 1000

func writeVariableSummary(w io.Writer, v *api.Variable) error {
	_, err := fmt.Fprintf(w, "Variable %q is at version %d, with %s.\n", v.Path, v.Version,
		cli.Plural(len(v.Items), "item"))
	return err
}

func newVarRevert(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "ModifyIndex"}
	cmd := &cobra.Command{
		Use:   "revert <path> [version]",
		Short: "Revert a variable to an earlier version",
		Long: `Revert a variable to the given version, or to the previous version by default.
The old items are written as a new version.`,
		Example:    "  drover var revert app/db\n  drover var revert app/db 3",
		SuggestFor: []string{"rollback", "undo", "restore"},
		Args:       cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			var version cli.OptionalUint
			if len(args) == 2 {
				if err := version.Set(args[1]); err != nil {
					return fmt.Errorf("invalid version %q; list the versions with `%s`", args[1],
						wording.Command("var history", a.Namespace, args[0]))
				}
			}
			v, err := c.RevertVariable(ctx, args[0], version.Value, api.WriteOptions{})
			if err != nil {
				return err
			}
			return s.Print(a.Out, v, func(w io.Writer) error { return writeVariableSummary(w, v) })
		}),
		ValidArgsFunction: completeVars(a),
	}
	s.AddFlags(cmd)
	return cmd
}

func newVarPurge(a *cli.App) *cobra.Command {
	var checkIndex cli.OptionalUint
	var prefix, yes bool
	cmd := &cobra.Command{
		Use:        "purge <path>",
		Short:      "Delete a variable and all its versions",
		Example:    "  drover var purge app/db\n  drover var purge --prefix nomad/jobs/shop/env-file/",
		SuggestFor: []string{"delete", "rm", "remove"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if prefix {
				return purgePrefix(ctx, a, c, args[0], yes)
			}
			return purgeVariable(ctx, a, c, args[0], checkIndex.Value)
		}),
		ValidArgsFunction: completeVars(a),
	}
	cmd.Flags().Var(&checkIndex, "check-index", "delete only if the variable has this modify `index`")
	cmd.Flags().BoolVar(&prefix, "prefix", false, "list the variables whose paths start with <path>, and delete them")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "with --prefix, do not prompt")
	cmd.MarkFlagsMutuallyExclusive("prefix", "check-index")
	return cmd
}

func purgeVariable(ctx context.Context, a *cli.App, c *api.Client, path string, checkIndex *uint64) error {
	if _, err := c.DeleteVariable(ctx, path, checkIndex, api.WriteOptions{}); err != nil {
		return err
	}
	_, err := fmt.Fprintf(a.Out, "Purged variable %q.\n", path)
	return err
}

func purgePrefix(ctx context.Context, a *cli.App, c *api.Client, prefix string, yes bool) error {
	all, _, err := api.All(ctx, c.Variables, api.QueryOptions{Prefix: prefix})
	if err != nil {
		return err
	}
	if prefix == "" || len(all) == 0 { // an unset shell variable must not select everything
		return fmt.Errorf("no variable that you may list has the prefix %q", prefix)
	}

	if !yes {
		for _, v := range all {
			fmt.Fprintln(a.Out, v.Path)
		}
		if err := a.Confirm("Purge " + cli.Plural(len(all), "variable") + "?"); err != nil {
			return fmt.Errorf("%w; nothing was purged", err)
		}
	}
	for _, v := range all {
		if err := purgeVariable(ctx, a, c, v.Path, &v.ModifyIndex); err != nil {
			return err
		}
	}
	return nil
}

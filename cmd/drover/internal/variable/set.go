package variable

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newVarSet(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set <path> <item=value>...",
		Short: "Add or change items of a variable, and keep the others",
		Long: `Add or change items of a variable in one atomic step, and create the variable if it
does not exist. You need permission to write the variable, but not to read it.

A value of @file is read from that file, and - from standard input. To start a value
with a literal @, write \@. Instead of item=value pairs, you can pass - or @file with a
JSON object of items. A single line from - is stored without its newline; @- keeps it.`,
		Example:    "  drover var set app/db user=alice\n  pass show db | drover var set app/db password=-",
		SuggestFor: []string{"add", "update", "patch", "edit"},
	}
	return patchCommand(a, cmd, "Set", func(args []string) (api.VariablePatch, error) {
		items, err := a.ReadItems(args, true)
		return api.VariablePatch{Set: items}, err
	})
}

func newVarUnset(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "unset <path> <item>...",
		Short:   "Remove items from a variable, and keep the others",
		Example: "  drover var unset app/db old_password",
	}
	return patchCommand(a, cmd, "Removed", func(args []string) (api.VariablePatch, error) {
		return api.VariablePatch{Remove: slices.Compact(slices.Sorted(slices.Values(args)))}, nil
	})
}

// patchCommand makes cmd send the patch that parse builds from the arguments after the path.
func patchCommand(a *cli.App, cmd *cobra.Command, verb string,
	parse func(args []string) (api.VariablePatch, error)) *cobra.Command {
	s := cli.Output{ExampleField: "ModifyIndex"}
	var checkIndex cli.OptionalUint
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		patch, err := parse(args[1:])
		if err != nil {
			return err
		}

		v, err := c.PatchVariable(ctx, args[0], patch, checkIndex.Value, api.WriteOptions{})
		if err != nil {
			return err
		}

		defer warnOfEnvFile(ctx, a, c, v, patch.Set)
		defer printVariableUsers(ctx, a, c, v)
		return s.PrintNamed(a.Out, v, v.Path, func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "%s %s. Variable %q is at version %d.\n", verb,
				cli.Plural(len(patch.Set)+len(patch.Remove), "item"), v.Path, v.Version)
			return err
		})
	})

	cmd.Args, cmd.ValidArgsFunction = cli.RangeArgs(2, maxVarItems), completeVars(a)
	s.AddFlags(cmd)
	cmd.Flags().Var(&checkIndex, "check-index", "write only if the variable has this modify `index`")
	return cmd
}

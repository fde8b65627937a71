package resource

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

func newVarPut(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "ModifyIndex"}
	var seen cli.OptionalUint
	var force bool
	cmd := &cobra.Command{
		Use:   "put <path> <item=value>...",
		Short: "Write a variable",
		Long: `Write a variable: its items are what you give, those it had before are gone. A value of
@file is what the file holds, - is standard input, and \@ begins one with an @. In the
place of items may stand - or @file, which hold them as a JSON object.

Tasks read it by their templates: {{ with nomadVar "app/db" }}{{ .password }}{{ end }}.
Those that run get the new values, as many at a time as their update block allows.`,
		Example: `  drover var put app/db user=bob password=@password.txt
  pass show db | drover var put app/db user=bob password=-
  drover var put --check-index 0 app/db user=bob`,
		SuggestFor: []string{"set", "create", "add", "write", "update", "apply"},
		Args:       cli.RangeArgs(2, maxVarItems),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			items, err := readItems(a, args[1:])
			if err != nil {
				return err
			}
			v, err := c.PutVariable(ctx, args[0], items, seen.Value, api.WriteOptions{})
			if err != nil {
				return err
			}
			return s.Print(a.Out, v, func(w io.Writer) error { return wroteVariable(w, v) })
		}),
		ValidArgsFunction: completeVars(a),
	}
	s.AddFlags(cmd)
	addOut(cmd, &s)
	cmd.Flags().Var(&seen, "check-index", "write only if it has this modify `index`; 0: if there is none yet")
	cmd.Flags().BoolVar(&force, "force", false, "accepted for compatibility: without --check-index it always writes")
	_ = cmd.Flags().MarkHidden("force") // it exists
	return cmd
}

// maxVarItems bounds the arguments of `var put`.
const maxVarItems = 1000

func wroteVariable(w io.Writer, v *api.Variable) error {
	_, err := fmt.Fprintf(w, "Variable %q is at version %d, with %s.\n", v.Path, v.Version,
		humanize.Plural(len(v.Items), "item"))
	return err
}

// readItems reads the items of a variable from arguments.
func readItems(a *cli.App, args []string) (map[string]string, error) {
	items, piped := map[string]string{}, 0
	for _, arg := range args {
		if arg == "-" || strings.HasSuffix(arg, "=-") {
			piped++
		}
		if piped > 1 {
			return nil, errors.New("only one item can be read from standard input")
		}
		if err := readItem(a, arg, items); err != nil {
			return nil, err
		}
	}
	return items, nil
}

// readItem adds what an argument says: an item, or a file of them.
func readItem(a *cli.App, arg string, items map[string]string) error {
	name, value, pair := strings.Cut(arg, "=")
	if !pair {
		name, value = "", arg
	}
	from, file := strings.CutPrefix(value, "@")
	switch {
	case pair && name == "":
		return fmt.Errorf("%q: an item has a name: name=value", arg)
	case value == "-":
		file = true
	case !pair && !file:
		return fmt.Errorf("%q is no item; write name=value, name=@file or name=-", arg)
	}
	if !file {
		if escaped, ok := strings.CutPrefix(value, `\@`); ok {
			value = "@" + escaped
		}
		items[name] = value
		return nil
	}
	text, err := a.ReadInput(from, state.MaxVariableBytes)
	if err != nil {
		return err
	}
	if !pair {
		if err := json.Unmarshal(text, &items); err != nil {
			return fmt.Errorf("%s: want a JSON object of texts: %w", arg, err)
		}
		return nil
	}
	if !utf8.Valid(text) {
		return fmt.Errorf("item %s: %s is no text; encode it: base64 -w0 %s", name, from, from)
	}
	items[name] = string(text)
	return nil
}

func newVarRevert(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "ModifyIndex"}
	cmd := &cobra.Command{
		Use:        "revert <path> [version]",
		Short:      "Write an earlier version of a variable again",
		Long:       "Write an earlier version of a variable again: the one that you name, or the one before.",
		Example:    "  drover var revert app/db\n  drover var revert app/db 3",
		SuggestFor: []string{"rollback", "undo", "restore"},
		Args:       cli.RangeArgs(1, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			var version cli.OptionalUint
			if len(args) == 2 {
				if err := version.Set(args[1]); err != nil {
					return fmt.Errorf("%q is no version; `drover var history %s` lists them", args[1], args[0])
				}
			}
			v, err := c.RevertVariable(ctx, args[0], version.Value, api.WriteOptions{})
			if err != nil {
				return err
			}
			return s.Print(a.Out, v, func(w io.Writer) error { return wroteVariable(w, v) })
		}),
		ValidArgsFunction: completeVars(a),
	}
	s.AddFlags(cmd)
	return cmd
}

func newVarPurge(a *cli.App) *cobra.Command {
	var seen cli.OptionalUint
	cmd := &cobra.Command{
		Use:        "purge <path>",
		Short:      "Remove a variable with all its versions",
		Example:    "  drover var purge app/db",
		SuggestFor: []string{"delete", "rm", "remove"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.DeleteVariable(ctx, args[0], seen.Value, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Purged variable %q.\n", args[0])
			return err
		}),
		ValidArgsFunction: completeVars(a),
	}
	cmd.Flags().Var(&seen, "check-index", "remove it only if it has this modify `index`")
	return cmd
}

package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
)

func newVar(a *app) *cobra.Command {
	return suggestFor(noun("var", "Manage variables: what tasks read and job files do not say",
		"  drover var put app/db user=bob password=@password.txt\n  drover var get app/db",
		newVarPut(a),
		newVarGet(a),
		newVarList(a),
		newVarHistory(a),
		newVarRevert(a),
		newVarPurge(a),
		newVarImport(a),
	), "vars", "variable", "secret", "secrets", "configmap", "vault", "kv")
}

// addOut adds -out, which Nomad's users type for --output.
func addOut(cmd *cobra.Command, s *output) {
	cmd.Flags().Var(&s.format, "out", "the same as --output")
	_ = cmd.Flags().MarkHidden("out") // it exists
}

func newVarList(a *app) *cobra.Command {
	s := output{example: "Path"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:        "list [prefix]",
		Short:      "List variables, without what they say",
		Example:    "  drover var list\n  drover var list app/",
		SuggestFor: []string{"ls", "status"},
		Args:       arguments(0, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			q := r.listed()
			q.Prefix = strings.Join(args, "")
			all, err := fetchAll(ctx, r, q, c.Variables)
			if err != nil {
				return err
			}
			return printList(a.out, s, list[api.VariableMetadata]{
				items: all, empty: "There are no variables. Write one: drover var put app/db user=bob",
				name: func(v api.VariableMetadata) string { return v.Path },
				columns: []column[api.VariableMetadata]{
					{head: "Path", cell: func(v api.VariableMetadata) string { return v.Path }},
					{head: "Namespace", cell: func(v api.VariableMetadata) string { return v.Namespace }},
					{head: "Version", cell: variableVersion},
					{head: "Modified", at: func(v api.VariableMetadata) int64 { return v.ModifyTime }},
				},
			})
		}),
		ValidArgsFunction: a.completeVars,
	}
	s.addFlags(cmd)
	addOut(cmd, &s)
	r.addFilter(cmd)
	return cmd
}

func variableVersion(v api.VariableMetadata) string { return strconv.FormatUint(v.Version, 10) }

func newVarGet(a *app) *cobra.Command {
	s := output{example: "{{.Items.password}}"}
	var item string
	var version optionalUint
	cmd := &cobra.Command{
		Use:   "get <path>",
		Short: "Show a variable with what it says",
		Long: `Show a variable with what it says. --item prints one value and nothing else, not even the
end of the line, for scripts and pipes. "Old Value In" lists the allocations that have not
applied the current value yet.`,
		Example: `  drover var get app/db
  drover var get --item password app/db
  drover var get --version 2 app/db`,
		SuggestFor: []string{"show", "read", "info", "describe", "cat"},
		Args:       arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			v, _, err := c.Variable(ctx, args[0], version.n, api.QueryOptions{})
			if err != nil {
				return err
			}
			if item != "" {
				value, found := v.Items[item]
				if !found {
					return fmt.Errorf("variable %s has no item %q; it has %s", v.Path, item,
						strings.Join(sortedKeys(v.Items), ", "))
				}
				_, err := io.WriteString(a.byteStream(a.out), value)
				return err
			}
			return s.printNamed(a.out, v, v.Path, func(w io.Writer) error { return writeVariable(w, v) })
		}),
		ValidArgsFunction: a.completeVars,
	}
	s.addFlags(cmd)
	addOut(cmd, &s)
	cmd.Flags().StringVar(&item, "item", "", "print only the value of this `item`")
	cmd.Flags().Var(&version, "version", "show an earlier `version`")
	return cmd
}

func writeVariable(w io.Writer, v *api.Variable) error {
	pairs := []string{"Path", v.Path, "Namespace", v.Namespace, "Version", strconv.FormatUint(v.Version, 10),
		"Modify Index", strconv.FormatUint(v.ModifyIndex, 10)}
	var stale []string
	for _, x := range v.StaleAllocations {
		stale = append(stale, fmt.Sprintf("%s (%s)", x.Name, shortID(x.ID, false)))
	}
	if len(stale) > 0 {
		pairs = append(pairs, "Old Value In", someNames(stale))
	}
	if err := facts(w, pairs...); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nItems")
	for _, name := range sortedKeys(v.Items) {
		if _, err := fmt.Fprintf(w, "%s = %s\n", oneLine(name), oneLine(v.Items[name])); err != nil {
			return err
		}
	}
	return nil
}

func newVarHistory(a *app) *cobra.Command {
	s := output{example: "Version"}
	cmd := &cobra.Command{
		Use:     "history <path>",
		Short:   "List the versions of a variable",
		Long:    "List the versions of a variable that are kept, the newest first: ten at most.",
		Example: "  drover var history app/db",
		Args:    arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			all, _, err := c.VariableHistory(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			return printList(a.out, s, list[api.VariableMetadata]{
				items: all, name: variableVersion,
				columns: []column[api.VariableMetadata]{
					{head: "Version", cell: variableVersion},
					{head: "Modified", at: func(v api.VariableMetadata) int64 { return v.ModifyTime }},
				},
			})
		}),
		ValidArgsFunction: a.completeVars,
	}
	s.addFlags(cmd)
	addOut(cmd, &s)
	return cmd
}

func (a *app) completeVars(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
		all, _, err := c.Variables(ctx, api.QueryOptions{Prefix: word, PerPage: 50})
		var out []string
		for _, v := range all {
			out = append(out, v.Path)
		}
		return out, err
	})
}

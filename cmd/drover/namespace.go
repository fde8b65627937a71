package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func newNamespace(a *app) *cobra.Command {
	return suggestFor(noun("namespace", "Manage namespaces",
		"  drover namespace list\n  drover namespace apply shop",
		newNamespaceApply(a),
		newNamespaceList(a),
		newNamespaceStatus(a),
		newNamespaceInspect(a),
		newNamespaceDelete(a),
	), "namespaces", "ns", "project")
}

func newNamespaceList(a *app) *cobra.Command {
	s := output{example: "Name"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List namespaces",
		Example:    "  drover namespace list",
		SuggestFor: []string{"ls", "get"},
		Args:       arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			all, err := fetchAll(ctx, r, api.QueryOptions{}, c.Namespaces)
			if err != nil {
				return err
			}
			return printList(a.out, s, list[api.NamespaceView]{
				items: all, empty: "No namespaces in which you may list jobs.",
				name: func(n api.NamespaceView) string { return n.Name },
				columns: []column[api.NamespaceView]{
					{head: "Name", cell: func(n api.NamespaceView) string { return n.Name }},
					{head: "Jobs", cell: func(n api.NamespaceView) string { return strconv.Itoa(n.Jobs) }},
					{head: "Description", cell: func(n api.NamespaceView) string { return orDash(n.Description) }},
				},
			})
		}),
	}
	s.addFlags(cmd)
	r.addStale(cmd)
	return cmd
}

func newNamespaceStatus(a *app) *cobra.Command {
	s := output{example: "Name"}
	cmd := &cobra.Command{
		Use:        "status <namespace>",
		Short:      "Show a namespace",
		Example:    "  drover namespace status shop",
		SuggestFor: []string{"info", "describe", "show"},
	}
	a.readsNamespace(cmd, func(n *api.NamespaceView) error {
		return s.printNamed(a.out, n, n.Name, func(w io.Writer) error { return writeNamespace(w, n) })
	})
	s.addFlags(cmd)
	return cmd
}

func newNamespaceInspect(a *app) *cobra.Command {
	s := output{example: "Name"}
	cmd := &cobra.Command{
		Use:     "inspect <namespace>",
		Short:   "Show a namespace as JSON",
		Example: "  drover namespace inspect shop",
	}
	a.readsNamespace(cmd, func(n *api.NamespaceView) error {
		return s.print(a.out, n, func(w io.Writer) error { return writeJSON(w, n) })
	})
	s.addProgramFlags(cmd)
	return cmd
}

// readsNamespace makes a command show one namespace.
func (a *app) readsNamespace(cmd *cobra.Command, show func(n *api.NamespaceView) error) {
	r := &query{app: a}
	cmd.Args = arguments(1, 1)
	cmd.ValidArgsFunction = a.completeNamespaceNames
	cmd.RunE = a.ask(func(ctx context.Context, c *api.Client, args []string) error {
		n, err := fetch(r, api.QueryOptions{}, func(q api.QueryOptions) (*api.NamespaceView, api.QueryMeta, error) {
			return c.Namespace(ctx, args[0], q)
		})
		if err != nil {
			return err
		}
		return show(n)
	})
	r.addStale(cmd)
}

func writeNamespace(w io.Writer, n *api.NamespaceView) error {
	err := facts(w, append([]string{"Name", n.Name, "Description", orDash(n.Description), "Jobs", strconv.Itoa(n.Jobs)},
		namespaceLimits(n)...)...)
	for _, v := range n.Warnings {
		fmt.Fprintf(w, "Warning: %s.\n", oneLine(v))
	}
	if err != nil || len(n.Meta) == 0 {
		return err
	}
	fmt.Fprintln(w, "\nMeta")
	for _, name := range sortedKeys(n.Meta) {
		fmt.Fprintf(w, "%s = %s\n", name, oneLine(n.Meta[name]))
	}
	return nil
}

// namespaceLimits are labels and values of what a namespace's jobs may use.
func namespaceLimits(n *api.NamespaceView) (pairs []string) {
	list := func(label string, names []string) {
		if names != nil {
			pairs = append(pairs, label, orElse(strings.Join(names, ", "), "no others"))
		}
	}
	if n.Quota != "" {
		pairs = append(pairs, "Quota", n.Quota)
	}
	if c := n.Capabilities; c != nil {
		list("Enabled drivers", c.EnabledTaskDrivers)
		list("Disabled drivers", c.DisabledTaskDrivers)
		list("Enabled networks", c.EnabledNetworkModes)
		list("Disabled networks", c.DisabledNetworkModes)
		if c.StaticPorts != nil {
			pairs = append(pairs, "Static ports", orElse(strings.Join(c.StaticPorts, ", "), "none"))
		}
		if c.MaxPriority != 0 {
			pairs = append(pairs, "Maximum priority", strconv.Itoa(c.MaxPriority))
		}
		if c.DisableHostAccess {
			pairs = append(pairs, "Host access", "no")
		}
	}
	if p := n.NodePoolConfiguration; p != nil {
		pairs = append(pairs, "Default pool", state.PoolOf(p.Default))
		list("Allowed pools", p.Allowed)
		list("Denied pools", p.Denied)
	}
	return append(pairs, ingressFacts(n.Ingress)...)
}

func newNamespaceDelete(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "delete <namespace>",
		Short: "Delete a namespace without jobs",
		Long: `Delete a namespace without jobs, volumes and variables. Tokens, roles and
invitations lose their policies for it, such as developer@shop.`,
		Example:           "  drover namespace delete shop",
		SuggestFor:        []string{"rm", "remove"},
		Args:              arguments(1, 1),
		ValidArgsFunction: a.completeNamespaceNames,
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.DeleteNamespace(ctx, args[0], api.WriteOptions{}); err != nil {
				return advise(err, "list them with `drover namespace list`")
			}
			fmt.Fprintf(a.out, "Deleted namespace %q.\n", args[0])
			return nil
		}),
	}
}

func (a *app) completeNamespaceNames(
	cmd *cobra.Command, args []string, word string,
) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd, args, func(ctx context.Context, c *api.Client) ([]string, error) {
		all, _, err := c.Namespaces(ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
		return eachName(all, func(n api.NamespaceView) string { return n.Name + "\t" + plural(n.Jobs, "job") }), err
	})
}

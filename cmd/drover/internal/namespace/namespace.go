package namespace

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewCommand returns the `namespace` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("namespace", "Manage namespaces",
		"  drover namespace list\n  drover namespace apply shop",
		newNamespaceApply(a),
		newNamespaceList(a),
		newNamespaceStatus(a),
		newNamespaceInspect(a),
		newNamespaceDelete(a),
	), "namespaces", "ns", "project")
}

func newNamespaceList(a *cli.App) *cobra.Command {
	return cli.NewListCommand(a, cli.ListCommand[api.NamespaceView]{
		Short:        "List namespaces",
		Example:      "  drover namespace list",
		SuggestFor:   []string{"ls", "get"},
		ExampleField: "Name",
		Fetch:        (*api.Client).Namespaces,
		Empty:        "No namespaces in which you are permitted to list jobs.",
		Name:         func(n api.NamespaceView) string { return n.Name },
		Columns: []cli.Column[api.NamespaceView]{
			{Header: "Name", Cell: func(n api.NamespaceView) string { return n.Name }},
			{Header: "Jobs", Cell: func(n api.NamespaceView) string { return strconv.Itoa(n.Jobs) }},
			{Header: "Description", Cell: func(n api.NamespaceView) string { return cli.OrDash(n.Description) }},
		},
	})
}

func newNamespaceStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:        "status <namespace>",
		Short:      "Show a namespace",
		Example:    "  drover namespace status shop",
		SuggestFor: []string{"info", "describe", "show"},
	}
	configureNamespaceRead(a, cmd, func(n *api.NamespaceView) error {
		return s.PrintNamed(a.Out, n, n.Name, func(w io.Writer) error { return writeNamespace(w, n) })
	})
	s.AddFlags(cmd)
	return cmd
}

func newNamespaceInspect(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:     "inspect <namespace>",
		Short:   "Show a namespace as JSON",
		Example: "  drover namespace inspect shop",
	}
	configureNamespaceRead(a, cmd, func(n *api.NamespaceView) error {
		return s.Print(a.Out, n, func(w io.Writer) error { return cli.WriteJSON(w, n) })
	})
	s.AddJSONFlags(cmd)
	return cmd
}

// configureNamespaceRead sets up cmd to fetch the namespace in its argument and pass it to show.
func configureNamespaceRead(a *cli.App, cmd *cobra.Command, show func(n *api.NamespaceView) error) {
	r := &cli.Query{App: a}
	cmd.Args = cli.RangeArgs(1, 1)
	cmd.ValidArgsFunction = a.CompleteNamespaces
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		n, err := cli.FetchOne(ctx, r, api.QueryOptions{}, args[0], c.Namespace)
		if err != nil {
			return err
		}
		return show(n)
	})
	r.AddStaleFlag(cmd)
}

func writeNamespace(w io.Writer, n *api.NamespaceView) error {
	err := cli.WriteKeyValues(w, append([]string{"Name", n.Name, "Description", cli.OrDash(n.Description), "Jobs",
		strconv.Itoa(n.Jobs)},
		namespaceLimits(n)...)...)
	for _, v := range n.Warnings {
		fmt.Fprintf(w, "Warning: %s.\n", cli.OneLine(v))
	}
	if err != nil || len(n.Meta) == 0 {
		return err
	}
	fmt.Fprintln(w, "\nMeta")
	for _, name := range cli.SortedKeys(n.Meta) {
		fmt.Fprintf(w, "%s = %s\n", name, cli.OneLine(n.Meta[name]))
	}
	return nil
}

// namespaceLimits returns the restrictions of a namespace as label and value pairs.
func namespaceLimits(n *api.NamespaceView) (pairs []string) {
	list := func(label string, names []string) {
		if names != nil {
			pairs = append(pairs, label, cmp.Or(strings.Join(names, ", "), "no others"))
		}
	}
	if n.Quota != "" {
		pairs = append(pairs, "Quota", n.Quota)
	}
	if n.Isolated {
		pairs = append(pairs, "Isolated", "yes")
	}
	if n.ShortNames != nil {
		pairs = append(pairs, "Short names", map[bool]string{true: "yes", false: "no"}[*n.ShortNames])
	}
	if c := n.Capabilities; c != nil {
		list("Enabled drivers", c.EnabledTaskDrivers)
		list("Disabled drivers", c.DisabledTaskDrivers)
		list("Enabled networks", c.EnabledNetworkModes)
		list("Disabled networks", c.DisabledNetworkModes)
		if c.StaticPorts != nil {
			pairs = append(pairs, "Static ports", cmp.Or(strings.Join(c.StaticPorts, ", "), "none"))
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
	return append(pairs, ingressFields(n.Ingress)...)
}

func newNamespaceDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "delete <namespace>",
		Short: "Delete an empty namespace",
		Long: `Delete a namespace that has no jobs, volumes or variables. Tokens, roles and
invitations lose the policies that are scoped to it, such as developer@shop.`,
		Example:           "  drover namespace delete shop",
		SuggestFor:        []string{"rm", "remove"},
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: a.CompleteNamespaces,
		RunE: a.RunDelete("namespace", (*api.Client).DeleteNamespace,
			"list them with `drover namespace list`"),
	}
}

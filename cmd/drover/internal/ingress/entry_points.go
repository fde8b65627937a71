package ingress

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newEntryPointCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("entrypoint", "Manage the ports and networks on which routes are served",
		"  drover ingress entrypoint list\n  drover ingress entrypoint set internal --port 80,443 --allow private",
		newEntryPointDelete(a),
		newEntryPointList(a),
		newEntryPointSet(a),
	), "entrypoints", "entry-point", "entry-points", "listener")
}

const entryPointSetHelp = `Add an entry point, or replace all settings of an existing one. Routers select it by
name, and the routes of running jobs follow immediately.

Port 80 never uses TLS, and port 443 always does. On other ports, each router decides,
unless --tls is set. Entry points can share a port: a connection gets the routes of
every entry point whose --listen and --allow it satisfies.

The names web and http replace the built-in entry point on port 80, and websecure and
https the one on port 443.`

func newEntryPointSet(a *cli.App) *cobra.Command {
	var e state.EntryPoint
	cmd := &cobra.Command{
		Use:   "set <name>",
		Short: "Add or replace an entry point",
		Long:  entryPointSetHelp,
		Example: `  drover ingress entrypoint set internal --port 80,443 --allow private
  drover ingress entrypoint set vpn --port 8443 --tls --listen 100.64.0.0/10
  drover ingress entrypoint set web --redirect websecure`,
		SuggestFor: []string{"add", "create", "apply"},
		Args:       cli.RangeArgs(1, 1),
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			for _, name := range []string{"allow", "listen"} { // for example, from an unset shell variable
				if list, _ := cmd.Flags().GetStringSlice(name); cmd.Flags().Changed(name) && len(list) == 0 {
					return fmt.Errorf("--%s is empty; name a network, or omit the flag to accept all", name)
				}
			}
			return nil
		},
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			e.Name = strings.ToLower(args[0])
			if _, err := c.SetEntryPoint(ctx, e, api.WriteOptions{}); err != nil {
				return err
			}
			clients := "all clients"
			if len(e.Allow) > 0 {
				clients = "clients from " + strings.Join(e.Allow, ", ")
				clients = strings.ReplaceAll(clients, "private", "private networks")
			}
			_, err := fmt.Fprintf(a.Out, "Set entry point %q, which accepts %s.\n", e.Name, clients)
			return err
		}),
		ValidArgsFunction: completeEntryPoints(a),
	}
	f := cmd.Flags()
	f.IntSliceVar(&e.Ports, "port", nil, "`ports` on every node, separated by commas")
	f.StringSliceVar(&e.Addresses, "listen", nil, "serve only at node addresses in these `networks` (default all)")
	f.StringSliceVar(&e.Allow, "allow", nil, "accept only clients from these `networks`, or \"private\" (default all)")
	f.BoolVar(&e.TLS, "tls", false, "require TLS for all HTTP routes")
	f.StringVar(&e.Redirect, "redirect", "",
		"redirect requests without TLS to HTTPS on the entry point with this `name`")
	f.BoolVar(&e.Default, "default", false, "serve the routers that name no entry point, instead of web and websecure")
	return cmd
}

func newEntryPointList(a *cli.App) *cobra.Command {
	networks := func(list []string) string { return cmp.Or(strings.Join(list, ","), "all") }
	return cli.NewListCommand(a, cli.ListCommand[state.EntryPoint]{
		Short:        "List the entry points",
		Example:      "  drover ingress entrypoint list\n  drover ingress entrypoint list --json",
		SuggestFor:   []string{"ls", "status", "get"},
		ExampleField: "Name",
		Queryable:    true,
		Fetch:        (*api.Client).EntryPoints,
		Empty:        "No entry points.",
		Name:         func(e state.EntryPoint) string { return e.Name },
		Columns: []cli.Column[state.EntryPoint]{
			{Header: "Name", Cell: func(e state.EntryPoint) string { return e.Name }},
			{Header: "Ports", Cell: func(e state.EntryPoint) string {
				var ports []string
				for _, port := range e.Ports {
					ports = append(ports, strconv.Itoa(port))
				}
				return strings.Join(ports, ",")
			}},
			{Header: "Listen", Cell: func(e state.EntryPoint) string { return networks(e.Addresses) }},
			{Header: "Allow", Cell: func(e state.EntryPoint) string { return networks(e.Allow) }},
			{Header: "TLS", Cell: formatEntryPointTLS},
			{Header: "Redirect", Cell: func(e state.EntryPoint) string { return cli.OrDash(e.Redirect) }},
			{Header: "Default", Cell: func(e state.EntryPoint) string { return cli.YesNo(e.Default) }},
		},
	})
}

func formatEntryPointTLS(e state.EntryPoint) string {
	switch {
	case e.TLSPort() == 0:
		return "no"
	case slices.ContainsFunc(e.Ports, func(port int) bool { return e.Serves(port, false) }):
		return "optional"
	}
	return "required"
}

func newEntryPointDelete(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "delete <name>",
		Short: "Delete an entry point",
		Long: `Delete an entry point. Its routes are no longer served, unless it has replaced a built-in
entry point or was the only default: those routes return to the ports 80 and 443,
where all clients can reach them.`,
		Example:    "  drover ingress entrypoint delete internal",
		SuggestFor: []string{"rm", "remove"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.DeleteEntryPoint(ctx, args[0], api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Deleted entry point %q.\n", args[0])
			return err
		}),
		ValidArgsFunction: completeEntryPoints(a),
	}
}

func completeEntryPoints(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) (out []string, err error) {
			found, _, err := c.EntryPoints(ctx, api.QueryOptions{Stale: true, Prefix: word})
			for _, e := range found {
				out = append(out, e.Name)
			}
			return out, err
		})
	}
}

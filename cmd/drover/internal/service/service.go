package service

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewCommand returns the `service` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("service", "Inspect services and their allocations",
		"  drover service list\n  drover service info web\n  drover service why web\n"+
			"  drover service resolve web",
		newServiceList(a),
		newServiceInfo(a),
		newServiceResolve(a),
		newServiceWhy(a),
	), "services", "svc")
}

func newServiceList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "ServiceName"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List services with their addresses and ready allocations",
		Example:    "  drover service list\n  drover service list -A\n  drover service list -o name",
		SuggestFor: []string{"ls", "status", "get"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			found, err := cli.FetchAll(ctx, r, r.ListOptions(), servicePager(c))
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, serviceList(a, found))
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	return cmd
}

// servicePager returns a Pager that flattens the per-namespace service lists.
func servicePager(c *api.Client) cli.Pager[api.ServiceListItem] {
	return func(ctx context.Context, q api.QueryOptions) (all []api.ServiceListItem, meta api.QueryMeta, err error) {
		lists, meta, err := c.Services(ctx, q)
		for _, l := range lists {
			all = append(all, l.Services...)
		}
		return all, meta, err
	}
}

func serviceList(a *cli.App, items []api.ServiceListItem) cli.List[api.ServiceListItem] {
	l := cli.List[api.ServiceListItem]{
		Items: items, Empty: "No services. Define one with a service block in a job: drover explain service",
		Name: func(s api.ServiceListItem) string { return s.ServiceName },
		Columns: []cli.Column[api.ServiceListItem]{
			{Header: "Name", Cell: func(s api.ServiceListItem) string { return s.ServiceName }},
			{Header: "Address", Cell: func(s api.ServiceListItem) string { return cli.OrDash(s.Address) }},
			{Header: "Ports", Cell: func(s api.ServiceListItem) string { return formatPorts(&s) }},
			{Header: "Serving", Cell: func(s api.ServiceListItem) string { return formatServing(&s) }},
			{Header: "Jobs", DropOrder: 1, Cell: func(s api.ServiceListItem) string {
				return strings.Join(s.Jobs, ", ")
			}},
			{Header: "Tags", Wide: true, Cell: func(s api.ServiceListItem) string {
				return cli.OrDash(strings.Join(s.Tags, ", "))
			}},
		},
	}
	if a.AllNamespaces || a.Namespace == api.AllNamespaces {
		l.Columns = slices.Insert(l.Columns, 1, cli.Column[api.ServiceListItem]{Header: "Namespace",
			Cell: func(s api.ServiceListItem) string { return s.Namespace }})
	}
	return l
}

func formatPorts(s *api.ServiceListItem) string {
	var ports []string
	for _, p := range s.Ports {
		ports = append(ports, strconv.Itoa(p))
	}
	return cli.OrDash(strings.Join(ports, ", "))
}

func formatServing(s *api.ServiceListItem) string {
	if s.Sleeping {
		return "sleeping"
	}
	return fmt.Sprintf("%d of %d", s.Serving, s.Allocations)
}

// formatAllowFrom returns the services that the network policy allows to connect.
func formatAllowFrom(s *api.ServiceListItem) string {
	if s.OnNetworks {
		return strings.Join(append([]string{"its Compose networks"}, s.AllowFrom...), ", ")
	}
	if s.Isolated {
		return strings.Join(append([]string{"namespace " + s.Namespace}, s.AllowFrom...), ", ")
	}
	if len(s.AllowFrom) == 0 {
		return "all"
	}
	return strings.Join(s.AllowFrom, ", ")
}

// serviceView is a service with all its allocations, including those that are not ready.
type serviceView struct {
	api.ServiceListItem
	Registrations []state.ServiceRegistration
}

// fetchService returns a service and its registrations, sorted by allocation name.
func fetchService(ctx context.Context, r *cli.Query, c *api.Client, namespace, name string) (
	v serviceView, err error,
) {
	q := api.QueryOptions{Namespace: namespace}
	if v.ServiceListItem, err = cli.Find(ctx, r, q, name, c.FindService); err != nil {
		return v, err
	}
	v.Registrations, err = cli.FetchAll(ctx, r, q,
		func(ctx context.Context, q api.QueryOptions) ([]state.ServiceRegistration, api.QueryMeta, error) {
			return c.Service(ctx, name, true, q)
		})
	slices.SortStableFunc(v.Registrations, func(a, b state.ServiceRegistration) int {
		return strings.Compare(a.AllocName, b.AllocName)
	})
	return v, err
}

func newServiceInfo(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Address"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "info <service>",
		Short: "Show a service and its allocations",
		Example: `  drover service info web
  drover service info -t '{{range .Registrations}}{{.Address}}:{{.Port}} {{end}}' web`,
		SuggestFor: []string{"status", "describe", "inspect", "show"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			v, err := fetchService(ctx, r, c, "", args[0])
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, v, v.ServiceName, func(w io.Writer) error { return writeService(w, &v) })
		}),
		ValidArgsFunction: Complete(a),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func writeService(w io.Writer, v *serviceView) error {
	if err := cli.WriteKeyValues(w,
		"Name", v.ServiceName, "Namespace", v.Namespace,
		"Address", cli.OrDash(v.Address), "Ports", formatPorts(&v.ServiceListItem),
		"Jobs", strings.Join(v.Jobs, ", "), "Tags", cli.OrDash(strings.Join(v.Tags, ", ")),
		"Serving", formatServing(&v.ServiceListItem), "Allowed", formatAllowFrom(&v.ServiceListItem),
	); err != nil || len(v.Registrations) == 0 {
		return err
	}
	var rows [][]string
	for _, e := range v.Registrations {
		serves := "yes"
		if e.Why != "" {
			serves = "no: " + alloc.SimplifyCheckNames(e.Why)
		}
		rows = append(rows, []string{cli.ShortID(e.AllocID, false), e.AllocName, e.NodeName, RegistrationAddr(&e),
			serves})
	}
	fmt.Fprintln(w)
	return cli.WriteTable(w, "ID|Allocation|Node|Address|Serves", rows)
}

// RegistrationAddr returns the address of a registration, with its port if it has one.
func RegistrationAddr(e *state.ServiceRegistration) string {
	if e.Port == 0 {
		return cli.OrDash(e.Address)
	}
	return e.Address + ":" + strconv.Itoa(e.Port)
}

// Complete completes the names of services.
func Complete(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) (out []string, err error) {
			found, _, err := servicePager(c)(ctx, api.QueryOptions{Prefix: word, Stale: true, PerPage: 50})
			for _, s := range found {
				out = append(out, s.ServiceName+"\t"+formatServing(&s)+" ready")
			}
			return out, err
		})
	}
}

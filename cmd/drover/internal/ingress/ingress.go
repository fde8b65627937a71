package ingress

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/service"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/rule"
)

// NewCommand returns the `ingress` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("ingress", "Inspect ingress routes, certificates and access logs",
		"  drover ingress list\n  drover ingress test https://shop.example.com/cart",
		newIngressList(a),
		newIngressCertificates(a),
		newIngressRenew(a),
		newEntryPointCommand(a),
		newPrefixCommand(a),
		newIngressConfig(a),
		newIngressLogs(a),
		newIngressTakePort(a),
		newIngressTest(a),
	), "ingresses", "routes", "ing")
}

func newIngressList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Route.Rule"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List ingress routes and any ignored service tags",
		Example: "  drover ingress list\n  drover ingress list -A -o wide\n" +
			"  drover ingress list --filter 'Serving == 0'",
		SuggestFor: []string{"ls", "status", "get"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			found, err := cli.FetchAll(ctx, r, r.ListOptions(), c.Ingress)
			if err != nil {
				return err
			}
			if err := cli.PrintList(a.Out, s, ingressList(a, found)); err != nil || s.MachineReadable() {
				return err
			}
			for _, route := range found {
				for _, reason := range route.Ignored {
					fmt.Fprintf(a.Out, "Service %s: %s\n", route.ServiceName, reason)
				}
				for _, reason := range slices.Concat(route.Conflicts, route.Notes) {
					if reason != route.Why {
						fmt.Fprintf(a.Out, "Service %s: %s: %s\n", route.ServiceName,
							cmp.Or(route.Route.Rule, formatEntry(route)), reason)
					}
				}
			}
			return writeFloatingIPs(ctx, a, r, c)
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	return cmd
}

// writeFloatingIPs prints the node that holds each floating IP.
func writeFloatingIPs(ctx context.Context, a *cli.App, r *cli.Query, c *api.Client) error {
	found, err := cli.FetchAll(ctx, r, api.QueryOptions{}, c.IngressAddresses)
	for _, addr := range found {
		if addr.NodeID == "" {
			fmt.Fprintf(a.Out, "Address %s: not assigned to a node yet\n", addr.Address)
			continue
		}
		fmt.Fprintf(a.Out, "Address %s: node %s\n", addr.Address, addr.NodeName)
	}
	return err
}

func ingressList(a *cli.App, items []state.IngressRoute) cli.List[state.IngressRoute] {
	l := cli.List[state.IngressRoute]{
		Items: items,
		Empty: "No ingress routes. Define one with an ingress block in a service: drover explain service.ingress",
		Name:  func(r state.IngressRoute) string { return r.ServiceName },
		Columns: []cli.Column[state.IngressRoute]{
			{Header: "Service", Cell: func(r state.IngressRoute) string { return r.ServiceName }},
			{Header: "Entry", Cell: formatEntry},
			{Header: "Serving", Cell: formatRouteServing},
			{Header: "Rule", Cell: func(r state.IngressRoute) string { return cli.OrDash(r.Route.Rule) }},
			{Header: "Priority", Wide: true, Cell: func(r state.IngressRoute) string {
				return strconv.Itoa(r.Route.Priority)
			}},
			{Header: "Gets nothing because", Title: "Problem", DropOrder: 1, Cell: func(r state.IngressRoute) string {
				return cli.OrDash(r.Why)
			}},
		},
	}
	if a.AllNamespaces || a.Namespace == api.AllNamespaces {
		l.Columns = slices.Insert(l.Columns, 1, cli.Column[state.IngressRoute]{Header: "Namespace",
			Cell: func(r state.IngressRoute) string { return r.Namespace }})
	}
	return l
}

func formatRouteServing(r state.IngressRoute) string {
	if r.Sleeping {
		return "sleeping"
	}
	return strconv.Itoa(r.Serving)
}

func formatEntry(r state.IngressRoute) string {
	switch {
	case r.TCP != 0:
		return "tcp " + strconv.Itoa(r.TCP)
	case r.Route.Rule == "":
		return "-"
	case r.Route.Entry == "":
		return "http, https"
	}
	return strings.TrimSuffix(r.Route.Entry, "/"+state.EntryAnyHTTP)
}

func newIngressTest(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "{{.URL}}"}
	r := &cli.Query{App: a}
	var req api.IngressQuestion
	cmd := &cobra.Command{
		Use:   "test <url>",
		Short: "Show which allocations would receive a request, or why none would",
		Example: `  drover ingress test https://shop.example.com/cart
  drover ingress test --method POST shop.example.com/api
  drover ingress test -H "Accept: text/html" --client 192.0.2.7 shop.example.com
  drover ingress test tcp://db.example.com:5432`,
		SuggestFor: []string{"why", "try", "explain", "find"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			req.URL = args[0]
			found, err := cli.Fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) (api.IngressTest, api.QueryMeta, error) {
					return c.TestIngress(ctx, req, q)
				})
			if err != nil {
				return err
			}
			return s.Print(a.Out, found, func(w io.Writer) error { return WriteTest(w, &found) })
		}),
		ValidArgsFunction: completeHosts(a),
	}
	cmd.Flags().StringVar(&req.Method, "method", "", "HTTP method of the request (default GET)")
	cmd.Flags().StringArrayVarP(&req.Headers, "header", "H", nil,
		"request `header`, as \"Name: value\" (repeatable)")
	cmd.Flags().StringVar(&req.Client, "client", "", "IP `address` of the client")
	cmd.Flags().StringVar(&req.Local, "local", "", "IP `address` of the node at which the request arrives")
	s.AddJSONFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

// WriteTest prints where the ingress would send a request.
func WriteTest(w io.Writer, t *api.IngressTest) error {
	if t.Redirect != "" {
		_, err := fmt.Fprintf(w, "%s is redirected from entry point %s to %s.\n", t.URL, t.EntryPoint, t.Redirect)
		return err
	}
	if t.Route == nil {
		_, err := fmt.Fprintf(w, "%s matches no route: %s.\n", t.URL, t.Why)
		return err
	}
	fmt.Fprintf(w, "%s is routed to service %s in namespace %s by rule %s\n", t.URL, t.Route.ServiceName,
		t.Route.Namespace,
		t.Route.Route.Rule)
	if t.Restricted {
		fmt.Fprintf(w,
			"Entry point %s accepts only some clients or node addresses; test one with --client or --local.\n",
			t.EntryPoint)
	} else if t.EntryPoint != "" {
		fmt.Fprintf(w, "The route is on entry point %s.\n", t.EntryPoint)
	}
	if to := redirectURL(t); to != "" {
		_, err := fmt.Fprintf(w, "Clients are redirected to %s.\n", to)
		return err
	}
	if scheme := redirectScheme(t); scheme != "" {
		_, err := fmt.Fprintf(w, "Clients are redirected to %s first.\n", scheme)
		return err
	}
	if t.Why != "" {
		_, err := fmt.Fprintf(w, "No backend is available: %s.\n", t.Why)
		return err
	}
	for _, condition := range t.Conditions {
		fmt.Fprintf(w, "The route requires %s.\n", condition)
	}
	if t.Route.Sleeping {
		_, err := fmt.Fprintln(w, "The service is sleeping. The request would wake it and wait for it to start.")
		return err
	}
	var rows [][]string
	for _, e := range t.Allocations {
		addr := service.RegistrationAddr(&e)
		rows = append(rows, []string{cli.ShortID(e.AllocID, false), e.AllocName, e.NodeName, addr})
	}
	return cli.WriteTable(w, "ID|Allocation|Node|Address", rows)
}

// redirectURL returns the URL to which the matched route's first middleware redirects the request, or "".
func redirectURL(t *api.IngressTest) string {
	route := &t.Route.Route
	i := slices.IndexFunc(route.Middlewares, func(m state.Middleware) bool { return m.TLS == nil })
	if i < 0 || route.Middlewares[i].Redirect == nil || route.Closed() != "" {
		return ""
	}

	r := route.Middlewares[i].Redirect
	expr, err := rule.Regexp(r.Regex)
	if r.Regex == "" || err != nil || expr.ReplaceAllString(t.URL, r.Replacement) == t.URL {
		return ""
	}
	return expr.ReplaceAllString(t.URL, r.Replacement)
}

// redirectScheme returns the scheme to which the matched route redirects the request, or "".
func redirectScheme(t *api.IngressTest) string {
	for _, m := range t.Route.Route.Middlewares {
		switch {
		case m.Redirect != nil && m.Redirect.Scheme != "" && !strings.HasPrefix(t.URL, m.Redirect.Scheme+":"):
			return m.Redirect.Scheme
		case m.TLS != nil && m.TLS.RequiresCertificate() && strings.HasPrefix(t.URL, "http:"):
			return state.EntryHTTPS
		}
	}
	return ""
}

// completeHosts completes the host names of ingress routes.
func completeHosts(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		return a.Complete(cmd, args, func(ctx context.Context, c *api.Client) (out []string, err error) {
			found, _, err := c.Ingress(ctx, api.QueryOptions{Stale: true, PerPage: 50})
			for _, r := range found {
				for _, host := range ruleHosts(r.Route.Rule) {
					if strings.HasPrefix(host, word) {
						out = append(out, host+"\t"+r.ServiceName)
					}
				}
			}
			return out, err
		})
	}
}

func ruleHosts(text string) []string {
	r, err := rule.Parse(text)
	if err != nil {
		return nil
	}
	return r.Hosts()
}

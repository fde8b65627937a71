package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/rule"
	"github.com/drover-io/drover/state"
)

func newIngress(a *app) *cobra.Command {
	return suggestFor(noun("ingress", "See which requests from outside lead where",
		"  drover ingress list\n  drover ingress test https://shop.example.com/cart",
		newIngressList(a),
		newIngressCertificates(a),
		newIngressRenew(a),
		newIngressLogs(a),
		newIngressTest(a),
	), "ingresses", "routes", "ing")
}

func newIngressList(a *app) *cobra.Command {
	s := output{example: "Route.Rule"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List routes from outside to services, and what of their tags is ignored",
		Example: "  drover ingress list\n  drover ingress list -A -o wide\n" +
			"  drover ingress list --filter 'Serving == 0'",
		SuggestFor: []string{"ls", "status", "get"},
		Args:       arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			found, err := fetchAll(ctx, r, r.listed(), c.Ingress)
			if err != nil {
				return err
			}
			if err := printList(a.out, s, a.ingressList(found)); err != nil || s.given() {
				return err
			}
			for _, route := range found {
				for _, why := range route.Ignored {
					fmt.Fprintf(a.out, "Service %s: %s\n", route.ServiceName, why)
				}
				for _, why := range slices.Concat(route.Conflicts, route.Notes) {
					if why != route.Why {
						fmt.Fprintf(a.out, "Service %s: %s: %s\n", route.ServiceName,
							orElse(route.Route.Rule, entryOf(route)), why)
					}
				}
			}
			return a.writeAddresses(ctx, r, c)
		}),
	}
	s.addFlags(cmd)
	r.addFlags(cmd)
	r.addFilter(cmd)
	return cmd
}

// writeAddresses says which nodes answer at the addresses that nodes share.
func (a *app) writeAddresses(ctx context.Context, r *query, c *api.Client) error {
	found, err := fetchAll(ctx, r, api.QueryOptions{}, c.IngressAddresses)
	for _, addr := range found {
		if addr.NodeID == "" {
			fmt.Fprintf(a.out, "Address %s: no node yet\n", addr.Address)
			continue
		}
		fmt.Fprintf(a.out, "Address %s: node %s\n", addr.Address, addr.NodeName)
	}
	return err
}

func (a *app) ingressList(items []state.IngressRoute) list[state.IngressRoute] {
	l := list[state.IngressRoute]{
		items: items,
		empty: "Nothing leads from outside to a service. " +
			"An ingress block in a service does: drover explain service.ingress",
		name: func(r state.IngressRoute) string { return r.ServiceName },
		columns: []column[state.IngressRoute]{
			{head: "Service", cell: func(r state.IngressRoute) string { return r.ServiceName }},
			{head: "Entry", cell: entryOf},
			{head: "Serving", cell: func(r state.IngressRoute) string { return strconv.Itoa(r.Serving) }},
			{head: "Rule", cell: func(r state.IngressRoute) string { return orDash(r.Route.Rule) }},
			{head: "Priority", wide: true, cell: func(r state.IngressRoute) string {
				return strconv.Itoa(r.Route.Priority)
			}},
			{head: "Gets nothing because", spare: 1, cell: func(r state.IngressRoute) string { return orDash(r.Why) }},
		},
	}
	if a.everywhere || a.namespace == api.AllNamespaces {
		l.columns = slices.Insert(l.columns, 1, column[state.IngressRoute]{head: "Namespace",
			cell: func(r state.IngressRoute) string { return r.Namespace }})
	}
	return l
}

func entryOf(r state.IngressRoute) string {
	switch {
	case r.TCP != 0:
		return "tcp " + strconv.Itoa(r.TCP)
	case r.Route.Rule == "":
		return "-"
	case r.Route.Entry == "":
		return "http, https"
	}
	return r.Route.Entry
}

func newIngressTest(a *app) *cobra.Command {
	s := output{example: "{{.URL}}"}
	r := &query{app: a}
	var ask api.IngressQuestion
	cmd := &cobra.Command{
		Use:   "test <url>",
		Short: "Show which allocation would get a request, or why none would",
		Example: `  drover ingress test https://shop.example.com/cart
  drover ingress test --method POST shop.example.com/api
  drover ingress test -H "Accept: text/html" --client 192.0.2.7 shop.example.com`,
		SuggestFor: []string{"why", "try", "explain", "find"},
		Args:       arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			ask.URL = args[0]
			found, err := fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) (api.IngressTest, api.QueryMeta, error) {
					return c.TestIngress(ctx, ask, q)
				})
			if err != nil {
				return err
			}
			return s.print(a.out, found, func(w io.Writer) error { return writeIngressTest(w, &found) })
		}),
		ValidArgsFunction: a.completeHosts,
	}
	cmd.Flags().StringVar(&ask.Method, "method", "", "method of the request (default GET)")
	cmd.Flags().StringArrayVarP(&ask.Headers, "header", "H", nil,
		"a `header` of the request, as \"Name: value\"; may be repeated")
	cmd.Flags().StringVar(&ask.Client, "client", "", "`address` of the client that asks")
	s.addProgramFlags(cmd)
	r.addStale(cmd)
	return cmd
}

func writeIngressTest(w io.Writer, t *api.IngressTest) error {
	if t.Route == nil {
		_, err := fmt.Fprintf(w, "%s leads nowhere: %s.\n", t.URL, t.Why)
		return err
	}
	fmt.Fprintf(w, "%s leads to service %s in namespace %s, by %s\n", t.URL, t.Route.ServiceName, t.Route.Namespace,
		t.Route.Route.Rule)
	for _, m := range t.Route.Route.Middlewares {
		if m.Redirect != nil && m.Redirect.Scheme != "" && !strings.HasPrefix(t.URL, m.Redirect.Scheme+":") {
			_, err := fmt.Fprintf(w, "Clients are sent to %s first.\n", m.Redirect.Scheme)
			return err
		}
	}
	if t.Why != "" {
		_, err := fmt.Fprintf(w, "Nobody answers: %s.\n", t.Why)
		return err
	}
	var rows [][]string
	for _, e := range t.Allocations {
		rows = append(rows, []string{shortID(e.AllocID, false), e.AllocName, e.NodeName, placeOf(&e)})
	}
	return table(w, "ID|Allocation|Node|Address", rows)
}

// completeHosts offers the hosts that lead somewhere.
func (a *app) completeHosts(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	return a.complete(cmd, args, func(ctx context.Context, c *api.Client) (out []string, err error) {
		found, _, err := c.Ingress(ctx, api.QueryOptions{Stale: true, PerPage: 50})
		for _, r := range found {
			for _, host := range hostsOf(r.Route.Rule) {
				if strings.HasPrefix(host, word) {
					out = append(out, host+"\t"+r.ServiceName)
				}
			}
		}
		return out, err
	})
}

func hostsOf(text string) []string {
	r, err := rule.Parse(text)
	if err != nil {
		return nil
	}
	return r.Hosts()
}

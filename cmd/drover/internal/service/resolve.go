package service

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newServiceResolve(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "resolve <name>",
		Short: "Show the DNS records and aliases of a service name",
		Long: `Show how a DNS name resolves for the containers of a namespace: its addresses, and the
addresses and ports that an SRV query returns. The remaining rows are other names for
the same service.`,
		Example: `  drover service resolve web
  drover service resolve --namespace prod web.service.consul
  drover service resolve -t '{{range (index . 0).Addresses}}{{.}} {{end}}' pods.web`,
		SuggestFor: []string{"dns", "lookup", "dig", "names"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			names, err := cli.FetchOne(ctx, r, api.QueryOptions{}, args[0], c.Name)
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, nameList(names))
		}),
		ValidArgsFunction: Complete(a),
	}
	s.AddFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

func nameList(names []state.NameMeaning) cli.List[state.NameMeaning] {
	return cli.List[state.NameMeaning]{
		Items: names,
		Name:  func(m state.NameMeaning) string { return m.Name },
		Columns: []cli.Column[state.NameMeaning]{
			{Header: "Name", Cell: func(m state.NameMeaning) string { return m.Name }},
			{Header: "Address", Cell: func(m state.NameMeaning) string { return joinOrDash(m.Addresses) }},
			{Header: "SRV", Cell: func(m state.NameMeaning) string { return joinOrDash(m.Places) }},
		},
	}
}

func joinOrDash(words []string) string { return cli.OrDash(strings.Join(words, ", ")) }

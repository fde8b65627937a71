package resource

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

func newServiceResolve(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "resolve <name>",
		Short: "Show what a name means to containers, and the other names of the same service",
		Long: `Show what a name means to the containers of a namespace: its addresses, and with their ports what a
question for SRV records is answered. Below are the other names by which they find the same service.`,
		Example: `  drover service resolve web
  drover service resolve --namespace prod web.service.consul
  drover service resolve -t '{{range (index . 0).Addresses}}{{.}} {{end}}' pods.web`,
		SuggestFor: []string{"dns", "lookup", "dig", "names"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			names, err := cli.Fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) ([]state.NameMeaning, api.QueryMeta, error) { return c.Name(ctx, args[0], q) })
			if err != nil {
				return err
			}
			return cli.PrintList(a.Out, s, nameList(names))
		}),
		ValidArgsFunction: completeServices(a),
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
			{Header: "Address", Cell: func(m state.NameMeaning) string { return joined(m.Addresses) }},
			{Header: "SRV", Cell: func(m state.NameMeaning) string { return joined(m.Places) }},
		},
	}
}

func joined(words []string) string { return humanize.OrDash(strings.Join(words, ", ")) }

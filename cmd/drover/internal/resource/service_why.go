package resource

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

func newServiceWhy(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "{{range .}}{{.AllocName}} {{.Why}} {{end}}"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "why <service>",
		Short:      "Explain why allocations of a service get no requests, or refuse them",
		Example:    "  drover service why web\n  drover service why --json web",
		SuggestFor: []string{"explain", "debug"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			v, err := fetchService(ctx, r, c, args[0])
			if err != nil {
				return err
			}
			out := []state.ServiceRegistration{}
			for _, e := range v.Registrations {
				if e.Why != "" {
					out = append(out, e)
				}
			}
			return s.Print(a.Out, out, func(w io.Writer) error { return writeServiceWhy(w, &v, out) })
		}),
		ValidArgsFunction: completeServices(a),
	}
	s.AddJSONFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func writeServiceWhy(w io.Writer, v *serviceView, idle []state.ServiceRegistration) error {
	if len(v.AllowFrom) > 0 {
		fmt.Fprintf(w, "Connections from others than %s are refused: see network.allow_from in job %s.\n",
			allowedOf(&v.ServiceListItem), strings.Join(v.Jobs, ", "))
	}
	switch {
	case v.Allocations == 0:
		fmt.Fprintf(w, "Service %s has no allocations.\n", v.ServiceName)
		for _, job := range v.Jobs {
			fmt.Fprintf(w, "  drover job why %s\n", job)
		}
		return nil
	case len(idle) == 0:
		_, err := fmt.Fprintf(w, "All of service %s serves: %s.\n", v.ServiceName, humanize.Plural(v.Allocations,
			"allocation"))
		return err
	}
	fmt.Fprintf(w, "Service %s: %s allocations serve.\n", v.ServiceName, servingOf(&v.ServiceListItem))
	for _, e := range idle {
		fmt.Fprintf(w, "  %s (%s) on %s does not: %s\n", e.AllocName, humanize.ShortID(e.AllocID, false), e.NodeName,
			e.Why)
	}
	next := "status"
	if strings.Contains(idle[0].Why, "check") {
		next = "checks"
	}
	_, err := fmt.Fprintf(w, "See more: drover alloc %s %s\n", next, humanize.ShortID(idle[0].AllocID, false))
	return err
}

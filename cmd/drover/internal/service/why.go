package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/regions"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func newServiceWhy(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "{{range .}}{{.AllocName}} {{.Why}} {{end}}"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "why <service>",
		Short:      "Explain why a service's allocations are not receiving traffic",
		Example:    "  drover service why web\n  drover service why --json web",
		SuggestFor: []string{"explain", "debug"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			return ShowWhy(ctx, r, c, "", args[0], s)
		}),
		ValidArgsFunction: Complete(a),
	}
	s.AddJSONFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

// ShowWhy explains a service. An empty namespace means the current one.
func ShowWhy(ctx context.Context, r *cli.Query, c *api.Client, namespace, name string, s cli.Output) error {
	v, err := fetchService(ctx, r, c, namespace, name)
	if err != nil {
		return err
	}
	out := []state.ServiceRegistration{}
	for _, e := range v.Registrations {
		if e.Why != "" {
			out = append(out, e)
		}
	}
	return s.Print(r.App.Out, out, func(w io.Writer) error {
		access, _, err := c.ServiceAccess(ctx, v.ServiceName, api.QueryOptions{Namespace: v.Namespace, Stale: true})
		if err != nil && !errors.Is(err, api.ErrNotFound) { // an earlier release lacks the route
			return err
		}

		writePolicy(w, &v, access)
		return writeServiceWhy(w, &v, out)
	})
}

// writePolicy explains who may connect to a service.
func writePolicy(w io.Writer, v *serviceView, access []api.ServiceAccess) {
	if v.Isolated {
		fmt.Fprintf(w, "Namespace %s is isolated: other namespaces can connect only if network.allow_from in job %s "+
			"lists their services.\n", v.Namespace, strings.Join(v.Jobs, ", "))
	} else if v.Unisolated {
		fmt.Fprintf(w, "Namespace %s is isolated, but other namespaces can still connect: see %s.\n", v.Namespace,
			wording.InlineCommand("namespace status", "", v.Namespace))
	}

	if len(v.AllowFrom) == 1 && v.AllowFrom[0] == "none" {
		fmt.Fprintf(w, "No other allocation may connect: see network.allow_from in job %s.\n",
			strings.Join(v.Jobs, ", "))
	} else if len(v.AllowFrom) > 0 {
		fmt.Fprintf(w, "Connections are accepted only from %s: see network.allow_from in job %s.\n",
			formatAllowFrom(&v.ServiceListItem), strings.Join(v.Jobs, ", "))
	}

	for _, group := range access {
		writeAccess(w, v.Namespace, group)
	}
}

func writeServiceWhy(w io.Writer, v *serviceView, notReady []state.ServiceRegistration) error {
	for _, f := range v.Failovers {
		fmt.Fprintln(w, regions.Failover(f))
	}
	if v.Stranded > 0 {
		fmt.Fprintf(w, "Service %s has %d of %s on disconnected or isolated nodes, which traffic may not reach.\n",
			v.ServiceName, v.Stranded, cli.Plural(v.Allocations, "allocation"))
	}

	switch {
	case v.Sleeping:
		_, err := fmt.Fprintf(w, "Service %s is sleeping. A request at the ingress wakes it.\n", v.ServiceName)
		return err
	case v.Allocations == 0:
		fmt.Fprintf(w, "Service %s has no allocations.\n", v.ServiceName)
		for _, job := range v.Jobs {
			fmt.Fprintf(w, "  %s\n", wording.Command("job why", v.Namespace, job))
		}
		return nil
	case len(notReady) == 0 && v.Stranded > 0:
		_, err := fmt.Fprintln(w, "Details: drover health")
		return err
	case len(notReady) == 0:
		_, err := fmt.Fprintf(w, "All allocations of service %s are ready (%s).\n", v.ServiceName,
			cli.Plural(v.Allocations,
				"allocation"))
		return err
	}
	fmt.Fprintf(w, "Service %s: %s allocations are ready.\n", v.ServiceName, formatServing(&v.ServiceListItem))
	for _, e := range notReady {
		fmt.Fprintf(w, "  %s (%s) on %s is not ready: %s\n", e.AllocName, cli.ShortID(e.AllocID, false),
			e.NodeName,
			alloc.SimplifyCheckNames(e.Why))
	}
	subcommand := "status"
	if c := notReady[0].Cause; c == cause.CheckFailing || c == cause.CheckPending {
		subcommand = "checks"
	}
	_, err := fmt.Fprintf(w, "Details: %s\n",
		wording.Command("alloc "+subcommand, v.Namespace, cli.ShortID(notReady[0].AllocID, false)))
	return err
}

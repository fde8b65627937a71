package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/ingress"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/cmd/drover/internal/node"
	"github.com/drover-io/drover/cmd/drover/internal/service"
	"github.com/drover-io/drover/state"
)

// NewWhyCommand returns the `why` command.
func NewWhyCommand(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "{{range .}}{{.Kind}} {{end}}"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "why <name|url>",
		Short: "Explain a job, allocation, node, service or host name",
		Long: `Explain why something is not running or gets no traffic. If several things have
the name, such as a job and its service, all of them are explained. A host name or
URL is followed to its service.

A unique prefix of a name or ID is enough. Other namespaces are searched if the
current one has no match, unless you pass --namespace.`,
		Example: "  drover why shop\n  drover why 8f3c\n  drover why https://shop.example.com/cart",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			found, err := findSubjects(ctx, r, c, args[0])
			if err != nil {
				return err
			}
			if err := readServiceProblems(ctx, r, c, found); err != nil {
				return err
			}
			if s.MachineReadable() {
				return printExplanations(ctx, r, c, found, s)
			}

			var failures []error
			for i, x := range found {
				if i > 0 {
					fmt.Fprintln(a.Out)
				}
				fmt.Fprintln(a.Out, cli.Colorize(a.Out, cli.ColorBold, "==> "+cli.UpperFirst(x.String())))
				failures = append(failures, x.explain(ctx, r, c, s))
				if x.Health != nil {
					job.WriteJobProblems(a.Out, x.Namespace, *x.Health)
				}
			}
			return errors.Join(failures...)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddJSONFlags(cmd)
	r.AddStaleFlag(cmd)
	return cmd
}

// readServiceProblems adds the problems of its jobs to each service, unless those jobs are explained too.
func readServiceProblems(ctx context.Context, r *cli.Query, c *api.Client, found []subject) error {
	for i, x := range found {
		if x.Kind != kindService {
			continue
		}
		service, err := cli.Find(ctx, r, api.QueryOptions{Namespace: x.Namespace}, x.Name, c.FindService)
		if err != nil {
			return err
		}

		jobs := slices.DeleteFunc(service.Jobs, func(id string) bool {
			return slices.ContainsFunc(found, func(y subject) bool {
				return y.Kind == kindJob && y.Namespace == x.Namespace && y.Name == id
			})
		})
		health := job.ReadProblems(ctx, r, c, x.Namespace, jobs...)
		found[i].Health = &health
	}
	return nil
}

// explain prints the output of the command that explains this kind of subject.
func (x subject) explain(ctx context.Context, r *cli.Query, c *api.Client, s cli.Output) error {
	switch x.Kind {
	case kindJob:
		return job.ShowWhy(ctx, r, x.Namespace, x.Name, s)
	case kindService:
		return service.ShowWhy(ctx, r, c, x.Namespace, x.Name, s)
	case kindNode:
		return node.ShowWhy(ctx, r, x.ID, s)
	case kindHost:
		return s.Print(r.App.Out, x.route, func(w io.Writer) error { return ingress.WriteTest(w, x.route) })
	}

	if err := alloc.ShowWhy(ctx, r, x.ID, s); err != nil || s.MachineReadable() {
		return err
	}
	alloc.WriteNotReady(r.App.Out, []api.AllocListItem{*x.alloc})
	if status := x.alloc.ClientStatus; status != state.ClientRunning {
		fmt.Fprintf(r.App.Out, "\nThe allocation's status is %s. Details: %s\n", status,
			r.App.CommandLine("alloc status", x.Namespace, cli.ShortID(x.ID, false)))
	}
	return nil
}

// printExplanations prints one document that includes the JSON output for each subject.
func printExplanations(ctx context.Context, r *cli.Query, c *api.Client, found []subject, s cli.Output) error {
	out := r.App.Out
	defer func() { r.App.Out = out }()

	for i := range found {
		var text bytes.Buffer
		r.App.Out = &text
		if err := found[i].explain(ctx, r, c, cli.Output{JSON: true}); err != nil {
			return err
		}

		decoder := json.NewDecoder(&text)
		decoder.UseNumber() // times do not fit into a float
		if err := decoder.Decode(&found[i].Explanation); err != nil {
			return err
		}
	}
	return cli.PrintList(out, s, cli.List[subject]{Items: found, Name: func(x subject) string { return x.Name }})
}

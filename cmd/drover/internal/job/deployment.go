package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// NewDeploymentCommand returns the `deployment` command.
func NewDeploymentCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("deployment", "Follow and steer the roll-outs of jobs",
		"  drover deployment list\n  drover deployment status hello",
		newDeploymentList(a),
		newDeploymentStatus(a),
		newDeploymentPromote(a),
		steerCommand(a, "pause", "Pause a deployment", "Paused", func(
			ctx context.Context, c *api.Client, id string, w api.WriteOptions) (*api.WriteResponse, error) {
			return c.PauseDeployment(ctx, id, true, w)
		}),
		steerCommand(a, "resume", "Resume a paused deployment", "Resumed", func(
			ctx context.Context, c *api.Client, id string, w api.WriteOptions) (*api.WriteResponse, error) {
			return c.PauseDeployment(ctx, id, false, w)
		}),
		steerCommand(a, "fail", "Fail a deployment, so that older versions return", "Failed",
			func(ctx context.Context, c *api.Client, id string, w api.WriteOptions) (*api.WriteResponse, error) {
				return c.FailDeployment(ctx, id, w)
			}),
	), "deployments", "rollout")
}

func newDeploymentList(a *cli.App) *cobra.Command {
	var s cli.Output
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List deployments: the roll-outs of job versions",
		Example:    "  drover deployment list\n  drover deployment list --filter 'Status == \"running\"'",
		SuggestFor: []string{"ls", "get"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			all, err := cli.FetchAll(ctx, r, r.ListOptions(), c.Deployments)
			if err != nil {
				return err
			}
			if r.Sort == "" {
				slices.SortStableFunc(all, func(a, b api.DeploymentView) int {
					return cmp.Compare(b.CreateIndex, a.CreateIndex)
				})
			}
			return cli.PrintList(a.Out, s, cli.List[api.DeploymentView]{
				Items: all, Empty: "No deployments.", Name: func(d api.DeploymentView) string { return d.ID },
				Columns: []cli.Column[api.DeploymentView]{
					{Header: "ID", Cell: func(d api.DeploymentView) string { return humanize.ShortID(d.ID, false) }},
					{Header: "Job ID", Cell: func(d api.DeploymentView) string { return d.JobID }},
					{Header: "Job Version", Cell: func(d api.DeploymentView) string {
						return strconv.FormatUint(d.JobVersion, 10)
					}},
					{Header: "Status", Cell: func(d api.DeploymentView) string { return d.Status }},
					{Header: "Description", Cell: func(d api.DeploymentView) string {
						return humanize.OrDash(deploymentWords(&d))
					}},
				},
			})
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	return cmd
}

// deploymentWords is what a deployment waits for, or why it ended so.
func deploymentWords(d *api.DeploymentView) string {
	for _, name := range cli.SortedKeys(d.TaskGroups) {
		if d.TaskGroups[name].Ready && d.Status == state.RolloutRunning {
			return "the canaries are healthy and wait to be promoted"
		}
	}
	if d.Recovered {
		return d.StatusDescription + "; all allocations became healthy later"
	}
	return d.StatusDescription
}

func newDeploymentStatus(a *cli.App) *cobra.Command {
	var s cli.Output
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "status <deployment or job>",
		Short:      "Show a deployment, or the newest one of a job",
		Example:    "  drover deployment status 8f3c\n  drover deployment status -w hello",
		SuggestFor: []string{"describe", "info", "show"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			found, err := cli.Find(ctx, r, api.QueryOptions{}, args[0], deploymentOf(c))
			if err != nil {
				return err
			}
			d, err := cli.Fetch(r, api.QueryOptions{Namespace: found.Namespace},
				func(q api.QueryOptions) (*api.DeploymentView, api.QueryMeta, error) {
					return c.Deployment(ctx, found.ID, q)
				})
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, d, d.ID, func(w io.Writer) error { return writeDeployment(w, d) })
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

// deploymentOf finds a deployment by the beginning of its ID, or the newest one of a job.
func deploymentOf(c *api.Client) func(context.Context, string, api.QueryOptions) (api.DeploymentView, error) {
	return func(ctx context.Context, name string, q api.QueryOptions) (api.DeploymentView, error) {
		d, err := c.FindDeployment(ctx, name, q)
		if !errors.Is(err, api.ErrNotFound) {
			return d, err
		}
		newest, _, jobErr := c.JobDeployment(ctx, name, q)
		if jobErr != nil {
			if cli.IsNotFound(jobErr) {
				return d, err
			}
			return d, jobErr
		}
		return *newest, nil
	}
}

func writeDeployment(w io.Writer, d *api.DeploymentView) error {
	if err := cli.WriteKeyValues(w, "ID", d.ID, "Job ID", d.JobID, "Job Version", strconv.FormatUint(d.JobVersion, 10),
		"Status", d.Status, "Description", humanize.OrDash(deploymentWords(d))); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nDeployed")
	return deploymentTable(w, d)
}

// deploymentTable shows the progress of each group of a deployment.
func deploymentTable(w io.Writer, d *api.DeploymentView) error {
	var rows [][]string
	for _, name := range cli.SortedKeys(d.TaskGroups) {
		g := d.TaskGroups[name]
		by := "-"
		if g.RequireProgressBy > 0 {
			by = humanize.Time(g.RequireProgressBy)
		}
		rows = append(rows, []string{
			name, promotedWords(g), strconv.Itoa(g.DesiredTotal), strconv.Itoa(g.DesiredCanaries),
			strconv.Itoa(g.PlacedAllocs), strconv.Itoa(g.HealthyAllocs), strconv.Itoa(g.UnhealthyAllocs), by,
		})
	}
	return cli.WriteTable(w, "Task Group|Promoted|Desired|Canaries|Placed|Healthy|Unhealthy|Progress Deadline", rows)
}

func promotedWords(g api.DeploymentGroup) string {
	if g.DesiredCanaries == 0 {
		return "-"
	}
	return strconv.FormatBool(g.Promoted)
}

// steering changes a deployment.
type steering func(ctx context.Context, c *api.Client, id string, w api.WriteOptions) (*api.WriteResponse, error)

// steerCommand is a verb that takes a deployment, or a job for its newest one.
func steerCommand(a *cli.App, verb, short, done string, do steering) *cobra.Command {
	return &cobra.Command{
		Use:     verb + " <deployment or job>",
		Short:   short,
		Example: fmt.Sprintf("  drover deployment %s 8f3c\n  drover deployment %s hello", verb, verb),
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			d, err := deploymentOf(c)(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			if _, err := do(ctx, c, d.ID, api.WriteOptions{Namespace: d.Namespace}); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "%s the deployment of version %d of job %q.\n", done, d.JobVersion, d.JobID)
			return err
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
}

// newDeploymentPromote and newJobPromote are one command under two nouns.
func newDeploymentPromote(a *cli.App) *cobra.Command {
	return promoteCommand(a, "deployment", "promote <deployment or job>", "Promote the canaries of a deployment")
}

func newJobPromote(a *cli.App) *cobra.Command {
	return promoteCommand(a, "job", "promote <job>", "Promote the canaries of a job's newest version")
}

func promoteCommand(a *cli.App, noun, use, short string) *cobra.Command {
	var groups []string
	var f MonitorOptions
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Long: short + `, once all of them are healthy. The roll-out then
replaces the older allocations, and is monitored.`,
		Example: fmt.Sprintf("  drover %s promote hello\n  drover %s promote --group web hello", noun, noun),
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			d, err := deploymentOf(c)(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			for _, g := range groups {
				if _, known := d.TaskGroups[g]; !known {
					return fmt.Errorf("job %q rolls out no group %q, only %s", d.JobID, g,
						strings.Join(cli.SortedKeys(d.TaskGroups), ", "))
				}
			}
			resp, err := c.PromoteDeployment(ctx, d.ID, groups, api.WriteOptions{Namespace: d.Namespace})
			if err != nil {
				return err
			}
			what := "canaries"
			if len(groups) > 0 {
				what += " of " + strings.Join(groups, ", ")
			}
			fmt.Fprintf(a.Out, "Promoted the %s of version %d of job %q.\n", what, d.JobVersion, d.JobID)
			return f.followVersion(ctx, a, c, &api.JobRegisterResponse{
				Namespace: d.Namespace, ID: d.JobID, Version: d.JobVersion, Index: resp.Index,
			})
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringArrayVar(&groups, "group", nil, "only this task `group` (repeatable)")
	f.AddFlags(cmd)
	return cmd
}

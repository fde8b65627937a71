package job

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// NewDeploymentCommand returns the `deployment` command.
func NewDeploymentCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("deployment", "Inspect and manage deployments",
		"  drover deployment list\n  drover deployment status hello",
		newDeploymentList(a),
		newDeploymentStatus(a),
		newDeploymentPromote(a),
		newDeploymentActionCommand(a, "pause", "Pause a deployment", "Paused", func(
			ctx context.Context, c *api.Client, id string, w api.WriteOptions) (*api.WriteResponse, error) {
			return c.PauseDeployment(ctx, id, true, w)
		}),
		newDeploymentActionCommand(a, "resume", "Resume a paused deployment", "Resumed", func(
			ctx context.Context, c *api.Client, id string, w api.WriteOptions) (*api.WriteResponse, error) {
			return c.PauseDeployment(ctx, id, false, w)
		}),
		newDeploymentActionCommand(a, "fail", "Mark a deployment as failed and roll back its allocations", "Failed",
			func(ctx context.Context, c *api.Client, id string, w api.WriteOptions) (*api.WriteResponse, error) {
				return c.FailDeployment(ctx, id, w)
			}),
	), "deployments", "rollout")
}

func newDeploymentList(a *cli.App) *cobra.Command {
	return cli.NewListCommand(a, cli.ListCommand[judgedDeployment]{
		Short:      "List deployments",
		Example:    "  drover deployment list\n  drover deployment list --filter 'Status == \"running\"'",
		SuggestFor: []string{"ls", "get"},
		Queryable:  true,
		Fetch:      listDeployments,
		Order:      func(a, b judgedDeployment) int { return cmp.Compare(b.CreateIndex, a.CreateIndex) },
		Empty:      "No deployments found.",
		Name:       func(d judgedDeployment) string { return d.ID },
		Columns: []cli.Column[judgedDeployment]{
			{Header: "ID", Cell: func(d judgedDeployment) string { return cli.ShortID(d.ID, false) }},
			{Header: "Job ID", Cell: func(d judgedDeployment) string { return d.JobID }},
			{Header: "Job Version", Cell: func(d judgedDeployment) string {
				return strconv.FormatUint(d.JobVersion, 10)
			}},
			{Header: "Status", Cell: func(d judgedDeployment) string { return d.Status }},
			{Header: "Description", Cell: func(d judgedDeployment) string {
				return cli.OrDash(d.description())
			}},
		},
	})
}

// judgedDeployment is a deployment with its verdict. The deployment commands omit it from their JSON output.
type judgedDeployment struct {
	api.DeploymentView
	verdict state.DeploymentVerdict
}

func withVerdict(d api.DeploymentView) judgedDeployment {
	v := d.Verdict
	d.Verdict = state.DeploymentVerdict{}
	return judgedDeployment{d, v}
}

// description returns what a deployment is waiting for, or the reason for its final status.
func (d judgedDeployment) description() string { return alloc.SimplifyCheckNames(d.verdict.Reason) }

func listDeployments(c *api.Client, ctx context.Context,
	q api.QueryOptions) ([]judgedDeployment, api.QueryMeta, error) {
	views, meta, err := c.Deployments(ctx, q)
	list := make([]judgedDeployment, len(views))
	for i, d := range views {
		list[i] = withVerdict(d)
	}
	return list, meta, err
}

func newDeploymentStatus(a *cli.App) *cobra.Command {
	var s cli.Output
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "status <deployment or job>",
		Short:      "Show the status of a deployment, or of a job's latest deployment",
		Example:    "  drover deployment status 8f3c\n  drover deployment status -w hello",
		SuggestFor: []string{"describe", "info", "show"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			found, err := cli.Find(ctx, r, api.QueryOptions{}, args[0], deploymentFinder(c))
			if err != nil {
				return err
			}
			view, err := cli.FetchOne(ctx, r, api.QueryOptions{Namespace: found.Namespace}, found.ID, c.Deployment)
			if err != nil {
				return err
			}
			d := withVerdict(*view)
			return s.PrintNamed(a.Out, d, d.ID, func(w io.Writer) error { return writeDeployment(w, d) })
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

// deploymentFinder returns a function that finds the latest deployment of the job with the given name, or else a
// deployment by ID prefix.
func deploymentFinder(c *api.Client) func(context.Context, string, api.QueryOptions) (api.DeploymentView, error) {
	return func(ctx context.Context, name string, q api.QueryOptions) (api.DeploymentView, error) {
		shadowed, err := cli.JobShadowsID(ctx, c, name, q)
		if err != nil {
			return api.DeploymentView{}, err
		}
		if shadowed {
			return latestDeployment(ctx, c, name, q)
		}

		d, err := c.FindDeployment(ctx, name, q)
		if !cli.IsNotFound(err) {
			return d, err
		}
		if latest, jobErr := latestDeployment(ctx, c, name, q); !cli.IsNotFound(jobErr) {
			return latest, jobErr
		}
		return d, err
	}
}

func latestDeployment(ctx context.Context, c *api.Client, job string, q api.QueryOptions) (api.DeploymentView, error) {
	d, _, err := c.JobDeployment(ctx, job, q)
	if err != nil {
		return api.DeploymentView{}, err
	}
	return *d, nil
}

// deploymentToPromote resolves the argument of `job promote` or `deployment promote`. The former accepts no ID prefix
// that is shorter than those in tables, so that the name of a missing job does not select another job's deployment.
func deploymentToPromote(ctx context.Context, c *api.Client, noun, name string) (api.DeploymentView, error) {
	const shortID = 8
	if noun == "job" && len(name) < shortID {
		return latestDeployment(ctx, c, name, api.QueryOptions{})
	}
	return deploymentFinder(c)(ctx, name, api.QueryOptions{})
}

func writeDeployment(w io.Writer, d judgedDeployment) error {
	if err := cli.WriteKeyValues(w, "ID", d.ID, "Job ID", d.JobID, "Job Version", strconv.FormatUint(d.JobVersion, 10),
		"Status", d.Status, "Description", cli.OrDash(d.description())); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nDeployed")
	return writeDeploymentGroups(w, &d.DeploymentView)
}

// writeDeploymentGroups prints a table with the progress of each task group in a deployment.
func writeDeploymentGroups(w io.Writer, d *api.DeploymentView) error {
	var rows [][]string
	for _, name := range cli.SortedKeys(d.TaskGroups) {
		g := d.TaskGroups[name]
		deadline := "-"
		if g.RequireProgressBy > 0 {
			deadline = cli.Time(g.RequireProgressBy)
		}
		rows = append(rows, []string{
			name, formatPromoted(g), strconv.Itoa(g.DesiredTotal), strconv.Itoa(g.DesiredCanaries),
			strconv.Itoa(g.PlacedAllocs), strconv.Itoa(g.HealthyAllocs), strconv.Itoa(g.UnhealthyAllocs), deadline,
		})
	}
	return cli.WriteTable(w, "Task Group|Promoted|Desired|Canaries|Placed|Healthy|Unhealthy|Progress Deadline", rows)
}

func formatPromoted(g api.DeploymentGroup) string {
	if g.DesiredCanaries == 0 {
		return "-"
	}
	return strconv.FormatBool(g.Promoted)
}

// deploymentAction applies a change, such as a pause, to the deployment with the given ID.
type deploymentAction func(ctx context.Context, c *api.Client, id string,
	w api.WriteOptions) (*api.WriteResponse, error)

// newDeploymentActionCommand returns a command that applies action to a deployment, or to a job's latest deployment.
func newDeploymentActionCommand(a *cli.App, verb, short, pastTense string, action deploymentAction) *cobra.Command {
	return &cobra.Command{
		Use:     verb + " <deployment or job>",
		Short:   short,
		Example: fmt.Sprintf("  drover deployment %s 8f3c\n  drover deployment %s hello", verb, verb),
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			d, err := deploymentFinder(c)(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			if _, err := action(ctx, c, d.ID, api.WriteOptions{Namespace: d.Namespace}); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "%s the deployment of version %d of job %q.\n", pastTense, d.JobVersion,
				d.JobID)
			return err
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
}

// newDeploymentPromote returns the `deployment promote` command, which behaves the same as `job promote`.
func newDeploymentPromote(a *cli.App) *cobra.Command {
	return newPromoteCommand(a, "deployment", "promote <deployment or job>", "Promote the canaries of a deployment")
}

func newJobPromote(a *cli.App) *cobra.Command {
	return newPromoteCommand(a, "job", "promote <job>", "Promote the canaries of a job's latest version")
}

func newPromoteCommand(a *cli.App, noun, use, short string) *cobra.Command {
	var groups []string
	var f MonitorOptions
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Long: short + `.

All canaries must be healthy. After the promotion, the deployment replaces the
remaining old allocations and the command monitors its progress.`,
		Example: fmt.Sprintf("  drover %s promote hello\n  drover %s promote --group web hello", noun, noun),
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			d, err := deploymentToPromote(ctx, c, noun, args[0])
			if err != nil {
				return err
			}
			for _, g := range groups {
				if _, known := d.TaskGroups[g]; !known {
					return fmt.Errorf("the deployment of job %q has no task group %q; its groups are: %s", d.JobID, g,
						strings.Join(cli.SortedKeys(d.TaskGroups), ", "))
				}
			}
			resp, err := c.PromoteDeployment(ctx, d.ID, groups, f.Write(d.Namespace))
			if err != nil {
				return err
			}
			promoted := "canaries"
			if len(groups) > 0 {
				promoted += " of " + strings.Join(groups, ", ")
			}
			fmt.Fprintf(a.Out, "Promoted the %s of version %d of job %q.\n", promoted, d.JobVersion, d.JobID)
			return f.monitorVersion(ctx, a, c, &api.JobRegisterResponse{
				Namespace: d.Namespace, ID: d.JobID, Version: d.JobVersion, Index: resp.Index,
			})
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringArrayVar(&groups, "group", nil, "promote only this task `group` (repeatable)")
	f.AddFlags(cmd)
	return cmd
}

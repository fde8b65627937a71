package main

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
	"github.com/drover-io/drover/state"
)

func newDeployment(a *app) *cobra.Command {
	return suggestFor(noun("deployment", "Follow and steer the roll-outs of jobs",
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

func newDeploymentList(a *app) *cobra.Command {
	var s output
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List deployments: the roll-outs of job versions",
		Example:    "  drover deployment list\n  drover deployment list --filter 'Status == \"running\"'",
		SuggestFor: []string{"ls", "get"},
		Args:       arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			all, err := fetchAll(ctx, r, r.listed(), c.Deployments)
			if err != nil {
				return err
			}
			if r.sort == "" {
				slices.SortStableFunc(all, func(a, b api.DeploymentView) int {
					return cmp.Compare(b.CreateIndex, a.CreateIndex)
				})
			}
			return printList(a.out, s, list[api.DeploymentView]{
				items: all, empty: "No deployments.", name: func(d api.DeploymentView) string { return d.ID },
				columns: []column[api.DeploymentView]{
					{head: "ID", cell: func(d api.DeploymentView) string { return shortID(d.ID, false) }},
					{head: "Job ID", cell: func(d api.DeploymentView) string { return d.JobID }},
					{head: "Job Version", cell: func(d api.DeploymentView) string {
						return strconv.FormatUint(d.JobVersion, 10)
					}},
					{head: "Status", cell: func(d api.DeploymentView) string { return d.Status }},
					{head: "Description", cell: func(d api.DeploymentView) string {
						return orDash(deploymentWords(&d))
					}},
				},
			})
		}),
	}
	s.addFlags(cmd)
	r.addFlags(cmd)
	r.addFilter(cmd)
	return cmd
}

// deploymentWords is what a deployment waits for, or why it ended so.
func deploymentWords(d *api.DeploymentView) string {
	for _, name := range sortedKeys(d.TaskGroups) {
		if d.TaskGroups[name].Ready && d.Status == state.RolloutRunning {
			return "the canaries are healthy and wait to be promoted"
		}
	}
	if d.Recovered {
		return d.StatusDescription + "; all allocations became healthy later"
	}
	return d.StatusDescription
}

func newDeploymentStatus(a *app) *cobra.Command {
	var s output
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:        "status <deployment or job>",
		Short:      "Show a deployment, or the newest one of a job",
		Example:    "  drover deployment status 8f3c\n  drover deployment status -w hello",
		SuggestFor: []string{"describe", "info", "show"},
		Args:       arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			found, err := find(ctx, r, api.QueryOptions{}, args[0], deploymentOf(c))
			if err != nil {
				return err
			}
			d, err := fetch(r, api.QueryOptions{Namespace: found.Namespace},
				func(q api.QueryOptions) (*api.DeploymentView, api.QueryMeta, error) {
					return c.Deployment(ctx, found.ID, q)
				})
			if err != nil {
				return err
			}
			return s.printNamed(a.out, d, d.ID, func(w io.Writer) error { return writeDeployment(w, d) })
		}),
		ValidArgsFunction: a.completeJobs,
	}
	s.addFlags(cmd)
	r.addFlags(cmd)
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
			if isNotFound(jobErr) {
				return d, err
			}
			return d, jobErr
		}
		return *newest, nil
	}
}

func writeDeployment(w io.Writer, d *api.DeploymentView) error {
	if err := facts(w, "ID", d.ID, "Job ID", d.JobID, "Job Version", strconv.FormatUint(d.JobVersion, 10),
		"Status", d.Status, "Description", orDash(deploymentWords(d))); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nDeployed")
	return deploymentTable(w, d)
}

// deploymentTable shows the progress of each group of a deployment.
func deploymentTable(w io.Writer, d *api.DeploymentView) error {
	var rows [][]string
	for _, name := range sortedKeys(d.TaskGroups) {
		g := d.TaskGroups[name]
		by := "-"
		if g.RequireProgressBy > 0 {
			by = when(g.RequireProgressBy)
		}
		rows = append(rows, []string{
			name, promotedWords(g), strconv.Itoa(g.DesiredTotal), strconv.Itoa(g.DesiredCanaries),
			strconv.Itoa(g.PlacedAllocs), strconv.Itoa(g.HealthyAllocs), strconv.Itoa(g.UnhealthyAllocs), by,
		})
	}
	return table(w, "Task Group|Promoted|Desired|Canaries|Placed|Healthy|Unhealthy|Progress Deadline", rows)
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
func steerCommand(a *app, verb, short, done string, do steering) *cobra.Command {
	return &cobra.Command{
		Use:     verb + " <deployment or job>",
		Short:   short,
		Example: fmt.Sprintf("  drover deployment %s 8f3c\n  drover deployment %s hello", verb, verb),
		Args:    arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			d, err := deploymentOf(c)(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			if _, err := do(ctx, c, d.ID, api.WriteOptions{Namespace: d.Namespace}); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.out, "%s the deployment of version %d of job %q.\n", done, d.JobVersion, d.JobID)
			return err
		}),
		ValidArgsFunction: a.completeJobs,
	}
}

// newDeploymentPromote and newJobPromote are one command under two nouns.
func newDeploymentPromote(a *app) *cobra.Command {
	return promoteCommand(a, "deployment", "promote <deployment or job>", "Promote the canaries of a deployment")
}

func newJobPromote(a *app) *cobra.Command {
	return promoteCommand(a, "job", "promote <job>", "Promote the canaries of a job's newest version")
}

func promoteCommand(a *app, noun, use, short string) *cobra.Command {
	var groups []string
	var f monitoring
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Long: short + `, once all of them are healthy. The roll-out then
replaces the older allocations, and is monitored.`,
		Example: fmt.Sprintf("  drover %s promote hello\n  drover %s promote --group web hello", noun, noun),
		Args:    arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			d, err := deploymentOf(c)(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return err
			}
			for _, g := range groups {
				if _, known := d.TaskGroups[g]; !known {
					return fmt.Errorf("job %q rolls out no group %q, only %s", d.JobID, g,
						strings.Join(sortedKeys(d.TaskGroups), ", "))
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
			fmt.Fprintf(a.out, "Promoted the %s of version %d of job %q.\n", what, d.JobVersion, d.JobID)
			return f.followVersion(ctx, a, c, &api.JobRegisterResponse{
				Namespace: d.Namespace, ID: d.JobID, Version: d.JobVersion, Index: resp.Index,
			})
		}),
		ValidArgsFunction: a.completeJobs,
	}
	cmd.Flags().StringArrayVar(&groups, "group", nil, "only this task `group` (repeatable)")
	f.addFlags(cmd)
	return cmd
}

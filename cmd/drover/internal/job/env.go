package job

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newJobEnv(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("env", "List and change the values of a job's env file",
		"  drover job env list shop\n  drover job env set shop API_KEY=-", newEnvList(a), newEnvSet(a)), "config")
}

func newEnvList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:     "list <job>",
		Short:   "List the names in a job's env file, without their values",
		Example: "  drover job env list shop",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			all, _, err := c.EnvFileValues(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
			if err != nil {
				return err
			}

			name := func(v api.EnvFileValue) string { return v.Name }
			return cli.PrintList(a.Out, s, cli.List[api.EnvFileValue]{
				Items: all, Empty: "The job gets no values from an env file.", Name: name,
				Columns: []cli.Column[api.EnvFileValue]{
					{Header: "Name", Cell: name},
					{Header: "Tasks", Cell: func(v api.EnvFileValue) string { return strings.Join(v.Tasks, ", ") }},
				},
			})
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	s.AddFlags(cmd)
	return cmd
}

func newEnvSet(a *cli.App) *cobra.Command {
	var f MonitorOptions
	var change api.EnvFileChange
	cmd := &cobra.Command{
		Use:   "set <job> <NAME=value>...",
		Short: "Change values of a job's env file, and deploy the result",
		Long: `Change values of the env file from "drover deploy --env-file" or from a Compose
service's env_file, and keep the others. Every task that shares a value gets the
new one. The change is a new version of the job, so a rollback restores the old
value, and so does deploying a file that still has it.

A value of @file is read from that file, and - from standard input.`,
		Example: "  drover job env set shop LOG_LEVEL=debug\n  pass show stripe | drover job env set shop STRIPE_KEY=-",
		Args:    cli.RangeArgs(2, 1000),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) (err error) {
			if change.Set, err = a.ReadItems(args[1:], true); err != nil {
				return err
			}
			started := time.Now()
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}

			resp, err := c.ChangeEnvFile(ctx, job.ID, change, f.Write(job.Namespace))
			if err != nil {
				return err
			}
			for _, w := range resp.Warnings {
				fmt.Fprintln(a.Err, "Warning:", w)
			}
			WriteRegistration(a.Out, resp)
			fmt.Fprintln(a.Out, "Change your copy of the env file too: deploying it replaces all values.")
			return f.Monitor(ctx, a, c, resp, started)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().StringVar(&change.Task, "task", "", "the `[group/]task` to change, if tasks have different values")
	f.AddFlags(cmd)
	return cmd
}

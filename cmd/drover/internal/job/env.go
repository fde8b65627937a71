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
	return cli.SuggestFor(cli.NewGroupCommand("env", "List and change a job's environment variables",
		"  drover job env list shop\n  drover job env set shop API_KEY=-", newEnvList(a), newEnvSet(a),
		newEnvUnset(a)), "config")
}

func newEnvList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:     "list <job>",
		Short:   `List the names from env files and "job env set", without values`,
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
	return withEnvChange(a, &cobra.Command{
		Use:   "set <job> <NAME=value>...",
		Short: "Set environment variables, and deploy the result",
		Long: `Set environment variables, and store their values as secrets. Every task that
shares a value gets the new one, and so do the URLs and commands into which a
Compose file inserts a password. Other uses of a Compose variable, as in an
image, change at the next apply.

The change is a new version of the job, so a rollback restores the old value.
Later releases keep the new one until the job's file has another value than now.

A value of @file is read from that file, and - from standard input.`,
		Example: "  drover job env set shop LOG_LEVEL=debug\n  pass show stripe | drover job env set shop STRIPE_KEY=-",
	}, func(change *api.EnvFileChange, args []string) (err error) {
		change.Set, err = a.ReadItems(args, true)
		return err
	})
}

func newEnvUnset(a *cli.App) *cobra.Command {
	return withEnvChange(a, &cobra.Command{
		Use:   "unset <job> <NAME>...",
		Short: "Remove environment variables, and deploy the result",
		Long: `Remove environment variables. Later releases lack them too, until the job's file
has another value than now.

Without --task, the cluster also forgets the variable or env file of that name
that it keeps for a Compose project.`,
		Example: "  drover job env unset shop LOG_LEVEL",
	}, func(change *api.EnvFileChange, args []string) error {
		change.Unset = args
		return nil
	})
}

// withEnvChange completes a command that deploys a change. parse gets the arguments after the job.
func withEnvChange(a *cli.App, cmd *cobra.Command, parse func(*api.EnvFileChange, []string) error) *cobra.Command {
	var f MonitorOptions
	var change api.EnvFileChange
	cmd.Args, cmd.ValidArgsFunction = cli.RangeArgs(2, 1000), a.CompleteJobs
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		if err := parse(&change, args[1:]); err != nil {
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
		return f.Monitor(ctx, a, c, resp, started)
	})

	cmd.Flags().StringVar(&change.Task, "task", "", "the `[group/]task` to change, if tasks differ or the name is new")
	f.AddFlags(cmd)
	return cmd
}

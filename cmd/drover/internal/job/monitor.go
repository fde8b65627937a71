package job

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// MonitorOptions holds the flags of commands that change a job and then monitor its allocations.
type MonitorOptions struct {
	detach  bool
	verbose bool
	Timeout time.Duration
	flags   *pflag.FlagSet
}

// AddFlags registers the flags on cmd.
func (f *MonitorOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.detach, "detach", false, "exit without monitoring the allocations")
	cmd.Flags().DurationVar(&f.Timeout, "timeout", 5*time.Minute,
		"how long to monitor the allocations; by default, a roll-out until it ends")
	cmd.Flags().BoolVarP(&f.verbose, "verbose", "v", false, "show full IDs")
	f.flags = cmd.Flags()
}

// followVersion is follow for a version that was not registered just now.
func (f *MonitorOptions) followVersion(ctx context.Context, a *cli.App, c *api.Client,
	v *api.JobRegisterResponse) error {
	return f.Monitor(ctx, a, c, v, time.Now())
}

// Monitor follows the allocations of a job after a change until they reach the desired state.
func (f *MonitorOptions) Monitor(
	ctx context.Context, a *cli.App, c *api.Client, resp *api.JobRegisterResponse, started time.Time,
) error {
	if resp.Periodic || resp.ParameterizedJob {
		return sayRuns(a, resp)
	}
	if resp.FinishedAt != 0 {
		sayFinished(a, resp)
	}
	if f.detach {
		_, err := fmt.Fprintf(a.Out, "Check it with: %s\n", CommandLine(a, "status", resp.Namespace, resp.ID))
		return err
	}
	l := &rollout{
		follower: newFollower(a, c, resp.Namespace, resp.ID), version: resp.Version, work: map[uint64]*state.Job{},
		finished: resp.FinishedAt != 0,
	}
	l.verbose = f.verbose
	l.since, l.started, l.deadline = resp.Index, started, started.Add(f.Timeout)
	l.patient = f.flags != nil && !f.flags.Changed("timeout") // without flags the timeout holds
	return l.follow(ctx)
}

// sayFinished says that a job had finished before and does not run again.
func sayFinished(a *cli.App, resp *api.JobRegisterResponse) {
	fmt.Fprintf(a.Out, "The job finished already at %s. Run it again with: %s\n", humanize.Time(resp.FinishedAt),
		CommandLine(a, "start --force", resp.Namespace, resp.ID))
}

// CommandLine returns a command line that applies verb to a job. It includes the namespace if the command would
// otherwise use a different one.
func CommandLine(a *cli.App, verb, namespace, id string) string {
	if namespace != cmp.Or(a.Env("NAMESPACE"), cmp.Or(a.Context.Namespace, api.DefaultNamespace)) {
		verb += " --namespace " + humanize.ShellQuote(namespace)
	}
	return "drover job " + verb + " " + humanize.ShellQuote(id)
}

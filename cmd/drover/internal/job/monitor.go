package job

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// MonitorOptions holds the flags of commands that change a job and then monitor its allocations.
type MonitorOptions struct {
	detach   bool
	verbose  bool
	FailFast bool // fail the deployment at an error that waiting does not fix
	Timeout  time.Duration
	Pruned   []state.JobKey    // jobs that the same change stopped, whose resources are about to be free
	scale    *api.ScaleRequest // set if the change only scales a group
	Flags    *pflag.FlagSet    // unless they set --timeout, a deployment is monitored until it finishes
}

// AddFlags registers the flags on cmd. The current value of FailFast is its default.
func (f *MonitorOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.detach, "detach", false, "exit without monitoring the allocations")
	cmd.Flags().DurationVar(&f.Timeout, "timeout", 5*time.Minute,
		"maximum time to monitor the allocations; unless set, a deployment is monitored until it finishes")
	cmd.Flags().BoolVarP(&f.verbose, "verbose", "v", false, "show full IDs")
	cmd.Flags().BoolVar(&f.FailFast, "fail-fast", f.FailFast,
		"fail the deployment and exit with 1 at a permanent error or a crash loop")
	f.Flags = cmd.Flags()
}

// Write returns the options of the request that makes the change.
func (f *MonitorOptions) Write(namespace string) api.WriteOptions {
	return api.WriteOptions{Namespace: namespace, FailFast: f.FailFast}
}

// monitorVersion calls Monitor for an existing job version, measuring time from now.
func (f *MonitorOptions) monitorVersion(ctx context.Context, a *cli.App, c *api.Client,
	v *api.JobRegisterResponse) error {
	return f.Monitor(ctx, a, c, v, time.Now())
}

// Monitor follows the allocations of a job after a change until they reach the desired state.
func (f *MonitorOptions) Monitor(
	ctx context.Context, a *cli.App, c *api.Client, resp *api.JobRegisterResponse, started time.Time,
) error {
	if resp.Periodic || resp.ParameterizedJob {
		return printNextRun(a, resp)
	}
	if resp.FinishedAt != 0 {
		printAlreadyFinished(a, resp)
	}
	if f.detach {
		_, err := fmt.Fprintf(a.Out, "Check its status with: %s\n", CommandLine(a, "status", resp.Namespace, resp.ID))
		return err
	}
	return f.newMonitor(a, c, resp, started).run(ctx)
}

func (f *MonitorOptions) newMonitor(
	a *cli.App, c *api.Client, resp *api.JobRegisterResponse, started time.Time,
) *versionMonitor {
	m := &versionMonitor{
		jobWatcher: newJobWatcher(a, c, resp.Namespace, resp.ID), version: resp.Version,
		versions: map[uint64]*state.Job{},
		finished: resp.FinishedAt != 0, pruned: f.Pruned,
		renumbered: IsRenumbered(resp),
	}
	m.goal, m.failFast = verdict.Deployed, f.FailFast
	m.verbose, m.scale = f.verbose, f.scale
	m.changeIndex = resp.Index
	m.started = started
	m.deadline = started.Add(f.Timeout)
	m.defaultTimeout = f.Flags != nil && !f.Flags.Changed("timeout") // without flags, the timeout always applies
	return m
}

// printAlreadyFinished reports that a job finished earlier and is not being run again.
func printAlreadyFinished(a *cli.App, resp *api.JobRegisterResponse) {
	fmt.Fprintf(a.Out, "The job already finished at %s. Run it again with: %s\n", cli.Time(resp.FinishedAt),
		CommandLine(a, "start --force", resp.Namespace, resp.ID))
}

// CommandLine returns a command line that applies verb to a job.
func CommandLine(a *cli.App, verb, namespace, id string) string {
	return a.CommandLine("job "+verb, namespace, id)
}

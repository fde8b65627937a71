package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// stopOptions holds the flags of `job stop`.
type stopOptions struct {
	purge, volumes, yes              bool
	detach, verbose, noShutdownDelay bool

	group   string
	timeout time.Duration
}

// NewStopCommand returns the `job stop` command.
func NewStopCommand(a *cli.App) *cobra.Command {
	var o stopOptions
	cmd := &cobra.Command{
		Use:   "stop <job>",
		Short: "Stop a job",
		Long: `Stop all allocations of a job and wait until they have stopped. Interrupting the
command does not cancel the stop. A stopped periodic or parameterized job starts
no new runs, but its active runs continue. "drover job delete" is an alias for
"drover job stop --purge".

"drover job start" starts a stopped job again. A service, system, periodic or
parameterized job is kept until it is purged. Other batch jobs are deleted after
their keep_for, 4 hours by default. While a stopped job is kept, its host names
show a maintenance page.

An allocation on an unreachable node may still be running. The command lists such
nodes and does not wait for them. The allocation keeps its volume claims, even
after --purge, until its node confirms the stop or you run "drover node lost".

--volumes lists the job's volumes and prompts before it deletes them. It keeps
those that are external, hold a mounted directory, or are used by another job.`,
		Example: `  drover job stop hello
  drover job stop --purge hello   # also delete the job
  drover job stop --group db shop
  drover job delete --volumes shop`,
		SuggestFor: []string{"kill"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			o.purge = o.purge || a.Cmd.CalledAs() != a.Cmd.Name()
			return o.run(ctx, a, c, args[0])
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().BoolVar(&o.purge, "purge", false, "delete the job after its allocations have stopped")
	cmd.Flags().BoolVar(&o.detach, "detach", false, "exit without waiting for the allocations to stop")
	cmd.Flags().BoolVarP(&o.verbose, "verbose", "v", false, "show full IDs")
	cmd.Flags().BoolVar(&o.noShutdownDelay, "no-shutdown-delay", false,
		"ignore shutdown_delay and send the kill signals immediately")
	cli.AddIgnoredFlags(cmd.Flags(), "eval-priority", "global")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not prompt before deleting volumes")
	cmd.Flags().DurationVar(&o.timeout, "timeout", 2*time.Minute, "maximum time to wait for the allocations to stop")
	cmd.Flags().StringVar(&o.group, "group", "", "stop only this `group`, by setting its count to 0")
	cmd.Flags().BoolVar(&o.volumes, "volumes", false, "with --purge, also delete the volumes that the job has created")
	cmd.MarkFlagsMutuallyExclusive("volumes", "detach")
	cmd.MarkFlagsMutuallyExclusive("group", "no-shutdown-delay")
	return cmd
}

func (o *stopOptions) run(ctx context.Context, a *cli.App, c *api.Client, ref string) error {
	switch {
	case o.group != "" && o.purge:
		return errors.New("a group cannot be deleted by itself; remove it from the job's file")
	case o.volumes && !o.purge:
		return errors.New("--volumes requires --purge")
	}
	job, err := a.ResolveJobForWrite(ctx, c, ref)
	if err != nil {
		return err
	}

	if o.group != "" {
		f := MonitorOptions{detach: o.detach, verbose: o.verbose, Timeout: o.timeout}
		return f.stopGroup(ctx, a, c, job, o.group)
	}

	var volumes []string
	if o.volumes {
		if volumes, err = planVolumeDeletion(ctx, a, c, job, o.yes); err != nil {
			return err
		}
	}
	if err := o.stop(ctx, a, c, job); err != nil {
		return err
	}
	return deleteVolumes(ctx, a, c, job.Namespace, volumes)
}

func (o *stopOptions) stop(ctx context.Context, a *cli.App, c *api.Client, job api.JobListItem) error {
	watcher := newJobWatcher(a, c, job.Namespace, job.ID)
	if o.purge && !o.detach { // read the allocations now, because the purge may delete them
		if err := watcher.read(ctx); err != nil && !errors.Is(err, api.ErrForbidden) {
			return err
		}
	}
	stored, _, readErr := c.Job(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
	w := api.WriteOptions{Namespace: job.Namespace, NoShutdownDelay: o.noShutdownDelay}
	resp, err := c.StopJob(ctx, job.ID, o.purge, w)
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "Stopping job %q.\n", job.ID)
	if !o.purge {
		fmt.Fprintln(a.Out, describeRetention(&job))
	}
	if readErr == nil { // a token may stop a job that it cannot read
		for _, line := range append(remainingCopies(ctx, a, stored.Job), o.remains(ctx, c, stored.Job)...) {
			fmt.Fprintln(a.Out, line)
		}
		printScheduledRuns(ctx, a, c, stored.Job)
	}
	if startsRuns(&job) {
		runs, _, err := c.RunsOf(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
		if err != nil {
			return err
		}
		return printActiveRuns(a, runs)
	}
	if o.detach {
		return nil
	}
	watcher.started, watcher.lastIndex = time.Now(), 0
	watcher.changeIndex = resp.Index
	watcher.deadline = watcher.started.Add(o.timeout)
	watcher.verbose = o.verbose
	return watcher.waitForStop(ctx)
}

// printScheduledRuns lists the active runs of a job's scheduled groups, which outlast its stop.
func printScheduledRuns(ctx context.Context, a *cli.App, c *api.Client, j *state.Job) {
	runs, _, _ := api.All(ctx, c.Jobs, api.QueryOptions{Namespace: j.Namespace, Prefix: j.ScheduleID("")})
	runs = slices.DeleteFunc(runs, func(r api.JobListItem) bool { return r.ScheduleOf != j.ID || r.ParentID == "" })
	if len(runs) > 0 {
		_ = printActiveRuns(a, runs) // the stop has succeeded
	}
}

// describeRetention says how long a stopped job is kept.
func describeRetention(job *api.JobListItem) string {
	if state.RunsToEnd(job.Type) && !startsRuns(job) {
		return "A stopped batch job is deleted after its keep_for (default: 4h), or by `drover system gc`."
	}
	return "The job is kept until it is purged."
}

// waitForStop waits until all allocations of the job on reachable nodes have stopped.
func (w *jobWatcher) waitForStop(ctx context.Context) error {
	for {
		allocs, err := w.poll(ctx, 0)
		if cli.IsNotFound(err) {
			return w.printPurged(ctx)
		}
		if err != nil {
			return w.abort(ctx, err, "The job is still stopping.")
		}
		active := 0
		var unreachable []api.AllocListItem
		for _, x := range allocs {
			if isActive(x) {
				active++
			} else if IsUnconfirmed(x.ClientStatus) {
				unreachable = append(unreachable, x)
			}
		}
		w.printAllocs(allocs)
		switch {
		case active > 0 || w.lastIndex < w.changeIndex:
			w.progress(fmt.Sprintf("%s still running", cli.Plural(active, "allocation")))
		case len(unreachable) > 0:
			return w.printUnconfirmed(ctx, unreachable)
		default:
			return w.printf("All allocations stopped after %.1f s.\n", w.elapsed())
		}
	}
}

// IsUnconfirmed reports whether an allocation with this status may still be running on an unreachable node.
func IsUnconfirmed(status string) bool {
	return status == state.ClientLost || status == state.ClientUnknown
}

// printPurged reports that the job was deleted. A job is deleted once its allocations have stopped or their nodes are
// down, so printPurged checks the nodes of the allocations last seen active to distinguish the two cases.
func (w *jobWatcher) printPurged(ctx context.Context) error {
	var unreachable []api.AllocListItem
	nodeUp := map[string]bool{}
	for _, x := range w.allocs {
		if !isActive(x) && !IsUnconfirmed(x.ClientStatus) {
			continue
		}
		if _, known := nodeUp[x.NodeID]; !known && isActive(x) {
			n, _, err := w.client.Node(ctx, x.NodeID, api.QueryOptions{})
			if err != nil && !cli.IsNotFound(err) {
				return w.printf("The job was deleted after %.1f s. Cannot check whether node %s confirmed the stop: "+
					"%s\n",
					w.elapsed(), x.NodeName, cli.BriefError(err))
			}
			nodeUp[x.NodeID] = err == nil && n.Status != state.NodeStatusDown
		}
		if !nodeUp[x.NodeID] {
			unreachable = append(unreachable, x)
		}
	}
	if len(unreachable) == 0 {
		return w.printf("The job stopped after %.1f s and was deleted.\n", w.elapsed())
	}
	return errors.Join(w.printf("The job was deleted after %.1f s.\n", w.elapsed()),
		w.printUnconfirmed(ctx, unreachable))
}

// printUnconfirmed reports allocations whose nodes have not confirmed the stop.
func (w *jobWatcher) printUnconfirmed(ctx context.Context, allocs []api.AllocListItem) error {
	var nodes []string
	for _, x := range allocs {
		nodes = append(nodes, x.NodeName)
	}
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	noun, name := "node", nodes[0]
	if len(nodes) > 1 {
		noun, name = "nodes", "NODE"
	}
	text := fmt.Sprintf("%s may still be running on unreachable %s %s, and will stop on reconnection.\n",
		cli.Plural(len(allocs), "allocation"), noun, strings.Join(nodes, ", "))

	// A removed node holds no claims, and a running one may have taken its name.
	mayClaim := func(x api.AllocListItem) bool {
		n, _, err := w.client.Node(ctx, x.NodeID, api.QueryOptions{})
		return !cli.IsNotFound(err) && (err != nil || !n.Removed())
	}
	mounts := slices.ContainsFunc(w.job.TaskGroups, func(g state.TaskGroup) bool { return g.MountsVolumes() })
	if mounts && slices.ContainsFunc(allocs, mayClaim) {
		text += "  Volumes remain claimed until then. If the node is powered off, release them with: " +
			wording.Command("node lost", "", name) + "\n"
	}
	return w.printf("%s", text)
}

package job

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

// NewStopCommand returns the `job stop` command.
func NewStopCommand(a *cli.App) *cobra.Command {
	var purge, detach, yes, verbose, rush bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "stop <job>",
		Short: "Stop a job",
		Long: `Stop all allocations of a job and wait until they have ended. If you interrupt the
command, the job keeps stopping. A periodic or parameterized job starts no more runs;
those that are active go on. "drover job delete" is "drover job stop --purge".

An allocation on an unreachable node may still be running. The command lists such
nodes and does not wait for them. The allocation keeps its volumes, also after --purge,
until its node confirms the stop or you run "drover node lost".`,
		Example: `  drover job stop hello
  drover job stop --purge hello   # and delete it`,
		SuggestFor: []string{"kill"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			purge = purge || a.Cmd.CalledAs() != a.Cmd.Name()
			job, err := a.ResolveJobForWrite(ctx, c, args[0])
			if err != nil {
				return err
			}
			f := newFollower(a, c, job.Namespace, job.ID)
			if purge && !detach { // afterwards the allocations may be gone
				if err := f.read(ctx); err != nil && !errors.Is(err, api.ErrForbidden) {
					return err
				}
			}
			w := api.WriteOptions{Namespace: job.Namespace, NoShutdownDelay: rush}
			resp, err := c.StopJob(ctx, job.ID, purge, w)
			if err != nil {
				return err
			}
			fmt.Fprintf(a.Out, "Stopping job %q.\n", job.ID)
			if startsRuns(&job) {
				runs, _, err := c.RunsOf(ctx, job.ID, api.QueryOptions{Namespace: job.Namespace})
				if err != nil {
					return err
				}
				return sayStopped(a, runs)
			}
			if detach {
				return nil
			}
			f.started, f.seen = time.Now(), 0
			f.since, f.deadline, f.verbose = resp.Index, f.started.Add(timeout), verbose
			return f.followStop(ctx)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	cmd.Flags().BoolVar(&purge, "purge", false, "delete the job once its allocations have ended")
	cmd.Flags().BoolVar(&detach, "detach", false, "exit without waiting")
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "show full IDs")
	cmd.Flags().BoolVar(&rush, "no-shutdown-delay", false, "send the kill signals at once, without the shutdown_delay")
	cli.AddIgnoredFlags(cmd.Flags(), "eval-priority", "global")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "accepted for compatibility; the name must be whole all the same")
	cmd.Flags().DurationVar(&timeout, "timeout", 2*time.Minute, "how long to wait")
	return cmd
}

// followStop waits until all allocations of a job on reachable nodes have stopped.
func (f *follower) followStop(ctx context.Context) error {
	for {
		allocs, err := f.look(ctx, 0)
		if cli.IsNotFound(err) {
			return f.sayPurged(ctx)
		}
		if err != nil {
			return f.leave(ctx, err, "The job keeps stopping.")
		}
		left := 0
		var unreachable []api.AllocListItem
		for _, x := range allocs {
			if stoppable(x) {
				left++
			} else if IsUnconfirmed(x.ClientStatus) {
				unreachable = append(unreachable, x)
			}
		}
		f.printAllocs(allocs)
		switch {
		case left > 0 || f.seen < f.since:
			f.progress(fmt.Sprintf("%s still running", humanize.Plural(left, "allocation")))
		case len(unreachable) > 0:
			return f.sayUnconfirmed(unreachable)
		default:
			return f.say("All allocations stopped after %.1f s.\n", f.took())
		}
	}
}

// IsUnconfirmed reports whether an allocation with this status may still be running on an unreachable node.
func IsUnconfirmed(status string) bool {
	return status == state.ClientLost || status == state.ClientUnknown
}

// sayPurged reports a job that was deleted. That happens when its allocations have stopped or their nodes are down,
// so the nodes of those that were last seen active tell which it was.
func (f *follower) sayPurged(ctx context.Context) error {
	var unreachable []api.AllocListItem
	ready := map[string]bool{}
	for _, x := range f.allocs {
		if !stoppable(x) && !IsUnconfirmed(x.ClientStatus) {
			continue
		}
		if _, known := ready[x.NodeID]; !known && stoppable(x) {
			n, _, err := f.c.Node(ctx, x.NodeID, api.QueryOptions{})
			if err != nil && !cli.IsNotFound(err) {
				return f.say("The job was deleted after %.1f s. Cannot check whether node %s confirmed the stop: %s\n",
					f.took(), x.NodeName, humanize.BriefError(err))
			}
			ready[x.NodeID] = err == nil && n.Status != state.NodeStatusDown
		}
		if !ready[x.NodeID] {
			unreachable = append(unreachable, x)
		}
	}
	if len(unreachable) == 0 {
		return f.say("The job stopped after %.1f s and was deleted.\n", f.took())
	}
	return errors.Join(f.say("The job was deleted after %.1f s.\n", f.took()), f.sayUnconfirmed(unreachable))
}

// sayUnconfirmed reports allocations whose nodes have not confirmed the stop.
func (f *follower) sayUnconfirmed(allocs []api.AllocListItem) error {
	var nodes []string
	for _, x := range allocs {
		nodes = append(nodes, x.NodeName)
	}
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	which, name := "node", nodes[0]
	if len(nodes) > 1 {
		which, name = "nodes", "NODE"
	}
	text := fmt.Sprintf("%s may still be running on unreachable %s %s, and will stop on reconnection.\n",
		humanize.Plural(len(allocs), "allocation"), which, strings.Join(nodes, ", "))
	if slices.ContainsFunc(f.job.TaskGroups, func(g state.TaskGroup) bool { return g.MountsVolumes() }) {
		text += "  Volumes stay claimed until then. If the node is powered off, release them: drover node lost " +
			name + "\n"
	}
	return f.say("%s", text)
}

// say prints a line in place of the progress.
func (f *follower) say(format string, args ...any) error {
	f.clear()
	_, err := fmt.Fprintf(io.Writer(f.app.Out), format, args...)
	return err
}

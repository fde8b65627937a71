package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/alloc"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// DrainPollInterval is how often a drain checks for remaining allocations.
const DrainPollInterval = 500 * time.Millisecond

// draining are the flags of node drain.
type draining struct {
	enable, disable, monitor, detach bool
	deadline                         time.Duration
	force, noDeadline, ignoreSystem  bool
	keepIneligible, self, yes        bool
	dryRun                           bool
	message                          string
	meta                             map[string]string
}

func newNodeDrain(a *cli.App) *cobra.Command {
	var d draining
	cmd := &cobra.Command{
		Use:   "drain [--enable|--disable|--monitor] <node>",
		Short: "Move all allocations away from a node",
		Long: `Move all allocations away from a node. Services move as the migrate block of their
job says: new allocations serve before old ones stop where there is room. Batch jobs
run to their end. What is left at the deadline is stopped. System jobs leave last. The
agent stays, and the node takes no new allocations until you enable it again.

The command follows the drain; Ctrl-C leaves it going on. It exits with 1 if the node
fails or the drain is canceled meanwhile.` + RemoveHelp,
		Example: `  drover node drain m2
  drover node drain --dry-run m2
  drover node drain --deadline 10m --message "new disk" m2
  drover node drain --disable m2`,
		Args: cli.RangeArgs(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, n, err := oneNode(cmd.Context(), a, args, d.self)
			if err != nil {
				return err
			}
			return d.run(cmd.Context(), a, c, n)
		},
		ValidArgsFunction: a.CompleteNodes,
	}
	fs := cmd.Flags()
	fs.BoolVar(&d.enable, "enable", false, "drain the node (the default)")
	fs.BoolVar(&d.disable, "disable", false, "cancel the drain, and let the node take new allocations")
	fs.BoolVar(&d.monitor, "monitor", false, "only follow a drain that is going on")
	fs.BoolVar(&d.dryRun, "dry-run", false, "only show what would move where, and what cannot")
	fs.BoolVarP(&d.detach, "detach", "d", false, "do not follow the drain")
	fs.DurationVar(&d.deadline, "deadline", time.Hour, "stop what is left after this time")
	fs.BoolVar(&d.force, "force", false, "stop all allocations at once: services are down until they run elsewhere")
	fs.BoolVar(&d.noDeadline, "no-deadline", false, "wait without end for allocations that cannot move")
	fs.BoolVar(&d.ignoreSystem, "ignore-system", false, "leave the allocations of system jobs")
	fs.BoolVar(&d.keepIneligible, "keep-ineligible", false, "with --disable: the node still takes no new allocations")
	fs.BoolVar(&d.self, "self", false, "the node of the agent you are connected to")
	fs.BoolVarP(&d.yes, "yes", "y", false, "do not ask before --force")
	fs.StringVarP(&d.message, "message", "m", "", "say why; node status shows it")
	fs.StringToStringVar(&d.meta, "meta", nil, "keep `key=value` with the drain (repeatable)")
	cmd.MarkFlagsMutuallyExclusive("enable", "disable", "monitor", "dry-run")
	cmd.MarkFlagsMutuallyExclusive("monitor", "detach")
	for _, how := range []string{"deadline", "force", "no-deadline"} {
		cmd.MarkFlagsMutuallyExclusive("disable", how)
	}
	cmd.MarkFlagsMutuallyExclusive("deadline", "force", "no-deadline")
	return cmd
}

func (d *draining) run(ctx context.Context, a *cli.App, c *api.Client, n api.NodeListItem) error {
	who := fmt.Sprintf("%s (%s)", n.Name, humanize.ShortID(n.ID, false))
	switch {
	case d.dryRun:
		plan, err := c.PlanDrain(ctx, n.ID, api.DrainSpec{IgnoreSystemJobs: d.ignoreSystem})
		if err != nil {
			return err
		}
		return writeDrainPlan(a.Out, plan)
	case d.monitor:
		if !n.Drain {
			_, err := fmt.Fprintf(a.Out, "Node %s is not being drained.\n", who)
			return err
		}
	case d.disable:
		req := api.DrainRequest{MarkEligible: !d.keepIneligible}
		if _, err := c.DrainNode(ctx, n.ID, req, api.WriteOptions{}); err != nil {
			return err
		}
		now := state.NodeEligible
		if d.keepIneligible {
			now = state.NodeIneligible
		}
		_, err := fmt.Fprintf(a.Out, "Node %s is not drained any more and is now %s. "+
			"What has moved stays where it is.\n", who, now)
		return err
	default:
		if err := d.begin(ctx, a, c, n, who); err != nil || d.detach {
			return err
		}
	}
	started := time.Now()
	f := &DrainMonitor{App: a, Client: c, Node: n, Out: a.Out, spares: d.ignoreSystem}
	err := f.Wait(ctx)
	if ctx.Err() != nil {
		_, err := fmt.Fprintf(a.Out, "Detached; the drain goes on. Follow it: drover node drain --monitor %s\n", n.Name)
		return err
	}
	if err != nil {
		return err
	}
	what := "is empty"
	if f.spared > 0 {
		what = "runs only system jobs"
	}
	_, err = fmt.Fprintf(a.Out, "Node %s %s after %.1f s. Let it take new allocations: "+
		"drover node eligibility --enable %s\n", n.Name, what, time.Since(started).Seconds(), n.Name)
	PrintRemoveHint(a, n.Name)
	return err
}

func (d *draining) begin(ctx context.Context, a *cli.App, c *api.Client, n api.NodeListItem, who string) error {
	spec := &api.DrainSpec{Deadline: d.deadline, IgnoreSystemJobs: d.ignoreSystem}
	rest := "what is left after " + brieflyFor(d.deadline) + " is stopped"
	switch {
	case d.force:
		if !d.yes && cli.IsTerminal(a.In) {
			if err := a.Confirm(fmt.Sprintf("Stop all allocations of node %s at once?", n.Name)); err != nil {
				return err
			}
		}
		spec.Deadline = -1
		rest = "all its allocations stop at once"
	case d.noDeadline:
		spec.Deadline, rest = 0, "there is no deadline"
	case d.deadline <= 0:
		return errors.New("--deadline must be more than 0; use --force to stop all at once, or --no-deadline")
	}
	meta := maps.Clone(d.meta)
	if d.message != "" {
		if meta == nil {
			meta = map[string]string{}
		}
		meta["message"] = d.message
	}
	req := api.DrainRequest{DrainSpec: spec, Meta: meta}
	if _, err := c.DrainNode(ctx, n.ID, req, api.WriteOptions{}); err != nil {
		return err
	}
	_, err := fmt.Fprintf(a.Out, "Draining node %s: it takes no new allocations; %s.\n", who, rest)
	return err
}

// brieflyFor is a duration without the zeros that Go puts behind it.
func brieflyFor(d time.Duration) string {
	text := d.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = text[:len(text)-2]
		}
	}
	return text
}

// DrainMonitor reports the progress of a drain until it finishes.
type DrainMonitor struct {
	*cli.App
	Client    *api.Client
	Node      api.NodeListItem
	Out       io.Writer
	Remaining []api.AllocListItem // allocations that have yet to stop
	spares    bool                // those of system jobs stay
	spared    int
	trouble   time.Time // since when the cluster cannot be asked
	said      string
}

// Wait returns nil once the node is empty, or the cause if ctx is done first.
func (f *DrainMonitor) Wait(ctx context.Context) error {
	for {
		over, err := f.look(ctx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case over:
			return err
		case err == nil:
			f.trouble = time.Time{}
		case cli.IsNotFound(err), errors.Is(err, api.ErrForbidden), errors.Is(err, api.ErrInvalid):
			return err
		case f.trouble.IsZero():
			f.trouble = time.Now()
			f.say("  " + humanize.BriefError(err) + "; retrying")
		case time.Since(f.trouble) > cli.RetryTimeout:
			return err
		}
		_ = pause.For(ctx, DrainPollInterval)
	}
}

// look reads how the drain stands and reports whether it is over.
func (f *DrainMonitor) look(ctx context.Context) (over bool, err error) {
	n, _, err := f.Client.Node(ctx, f.Node.ID, api.QueryOptions{})
	if err != nil {
		return false, err
	}
	allocs, _, err := api.All(ctx, func(ctx context.Context, q api.QueryOptions) ([]api.AllocListItem, api.QueryMeta,
		error) {
		return f.Client.NodeAllocations(ctx, n.ID, q)
	}, api.QueryOptions{})
	if err != nil {
		return false, err
	}
	if drain := n.Node.Drain; drain != nil {
		f.spares = drain.IgnoreSystemJobs
	}
	f.Remaining = slices.DeleteFunc(allocs, alloc.IsTerminal)
	all := len(f.Remaining)
	f.Remaining = slices.DeleteFunc(f.Remaining, func(x api.AllocListItem) bool {
		return f.spares && x.JobType == state.JobTypeSystem
	})
	f.spared = all - len(f.Remaining)
	switch {
	case n.Status == state.NodeStatusDown:
		return true, fmt.Errorf("node %s is down: what it ran is replaced on other nodes\n"+
			"  The drain ends when the node has returned and stopped the rest", n.Name)
	case n.Drain:
		why, err := f.blocked(ctx, n)
		if err == nil && len(f.Remaining) > 0 {
			f.say(fmt.Sprintf("  %s left: %s%s", humanize.Plural(len(f.Remaining), "allocation"),
				AllocNames(f.Remaining), why))
		}
		return false, err
	case n.Eligibility == state.NodeEligible || len(f.Remaining) > 0:
		return true, fmt.Errorf("the drain of node %s was canceled; %s left on it", n.Name,
			humanize.Plural(len(f.Remaining), "allocation"))
	}
	return true, nil
}

// say prints a line unless it was the last one.
func (f *DrainMonitor) say(line string) {
	if line != f.said {
		f.said = line
		fmt.Fprintln(f.Out, line)
	}
}

// blocked says of allocations that cannot move what they wait for, and what to do.
func (f *DrainMonitor) blocked(ctx context.Context, n *api.NodeView) (string, error) {
	if n.Status == state.NodeStatusDisconnected {
		return fmt.Sprintf("\n    %s does not answer: its agent stops them once it has returned\n"+
			"    If the machine is gone: drover node remove %s", n.Name, n.Name), nil
	}
	var out strings.Builder
	seen := map[state.JobKey]bool{}
	for _, x := range f.Remaining {
		key := state.JobKey{Namespace: x.Namespace, ID: x.JobID}
		if seen[key] || x.DesiredStatus != state.DesiredRun {
			continue
		}
		seen[key] = true
		switch {
		case state.RunsToEnd(x.JobType):
			fmt.Fprintf(&out, "\n    %s is a %s job and runs to its end", x.JobID, x.JobType)
			continue
		case x.JobType == state.JobTypeSystem: // it leaves last
			continue
		}
		j, _, err := f.Client.Job(ctx, x.JobID, api.QueryOptions{Namespace: x.Namespace})
		if err != nil && !cli.IsNotFound(err) {
			return "", err
		}
		if err == nil && j.Blocked != nil && j.Blocked.Groups[x.TaskGroup] > 0 {
			fmt.Fprintf(&out, "\n    %s waits for room elsewhere: %s\n    Details: %s", x.JobID, j.Blocked.Reason,
				job.CommandLine(f.App, "why", x.Namespace, x.JobID))
		}
	}
	if out.Len() > 0 {
		end := "There is no deadline"
		if n.Node.Drain != nil && n.Node.Drain.Deadline > 0 {
			end = "Stopped at " + humanize.Time(n.Node.Drain.Deadline)
		}
		fmt.Fprintf(&out, "\n    %s; at once with: drover node drain --force %s", end, n.Name)
	}
	return out.String(), nil
}

// AllocNames formats the names of allocations for a message.
func AllocNames(allocs []api.AllocListItem) string {
	const most = 5
	var names []string
	for _, x := range allocs[:min(len(allocs), most)] {
		names = append(names, x.Name)
	}
	slices.Sort(names)
	if more := len(allocs) - most; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}

// drainWords says of a node how it is drained.
func drainWords(d *state.Drain) string {
	if d == nil {
		return "false"
	}
	words := "since " + humanize.Time(d.StartedAt) + ", no deadline"
	if d.Deadline > 0 {
		words = "since " + humanize.Time(d.StartedAt) + ", until " + humanize.Time(d.Deadline) + " at the latest"
	}
	if d.Meta["message"] != "" {
		words += ": " + cli.OneLine(d.Meta["message"])
	}
	return words
}

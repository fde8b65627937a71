package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// DrainPollInterval is how often a drain checks for remaining allocations.
const DrainPollInterval = 500 * time.Millisecond

// drainOptions holds the flags of `node drain`.
type drainOptions struct {
	enable, disable, monitor, detach bool
	deadline                         time.Duration
	force, noDeadline, ignoreSystem  bool
	keepIneligible, self, yes        bool
	dryRun                           bool
	message                          string
	meta                             map[string]string
}

func newNodeDrain(a *cli.App) *cobra.Command {
	var d drainOptions
	cmd := &cobra.Command{
		Use:   "drain [--enable|--disable|--monitor] <node>",
		Short: "Migrate all allocations off a node",
		Long: `Migrate all allocations off a node. Services migrate according to the migrate block of
their job: if there is capacity, replacements become ready before the old allocations
stop. Batch jobs run to completion, and system jobs stop last. Allocations that remain
at the deadline are stopped. The agent keeps running, and the node accepts no new
allocations until you make it eligible again.

If the drain would move a published port of a Compose service to another address, the
command names it and asks first. A reboot needs no drain: the port waits for its node.

The command monitors the drain. Ctrl-C detaches without canceling it. The exit code is
1 if the node fails, the drain is canceled, or it leaves a service down or the only
copy of a volume on the node. --dry-run predicts that, with the same exit code.` + RemoveHelp,
		Example: `  drover node drain m2
  drover node drain --dry-run m2
  drover node drain --deadline 10m --message "new disk" m2
  drover node drain --disable m2`,
		Args: cli.RangeArgs(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, n, err := resolveNode(cmd.Context(), a, args, d.self)
			if err != nil {
				return err
			}
			return d.run(cmd.Context(), a, c, n)
		},
		ValidArgsFunction: a.CompleteNodes,
	}
	fs := cmd.Flags()
	fs.BoolVar(&d.enable, "enable", false, "drain the node (the default)")
	fs.BoolVar(&d.disable, "disable", false, "cancel the drain and make the node eligible for new allocations")
	fs.BoolVar(&d.monitor, "monitor", false, "monitor a drain that is already in progress")
	fs.BoolVar(&d.dryRun, "dry-run", false, "show where each allocation would move, without draining")
	fs.BoolVarP(&d.detach, "detach", "d", false, "return without monitoring the drain")
	fs.DurationVar(&d.deadline, "deadline", time.Hour, "stop the remaining allocations after this time")
	fs.BoolVar(&d.force, "force", false,
		"stop all allocations immediately; services are down until they are rescheduled")
	fs.BoolVar(&d.noDeadline, "no-deadline", false, "wait indefinitely for allocations that cannot migrate")
	fs.BoolVar(&d.ignoreSystem, "ignore-system", false, "keep the allocations of system jobs running")
	fs.BoolVar(&d.keepIneligible, "keep-ineligible", false,
		"with --disable, keep the node ineligible for new allocations")
	fs.BoolVar(&d.self, "self", false, "select the node of the connected agent")
	fs.BoolVarP(&d.yes, "yes", "y", false, "skip the confirmation of --force, and of published ports that move")
	fs.StringVarP(&d.message, "message", "m", "", "reason for the drain, shown by node status")
	fs.StringToStringVar(&d.meta, "meta", nil, "`key=value` metadata for the drain (repeatable)")
	cmd.MarkFlagsMutuallyExclusive("enable", "disable", "monitor", "dry-run")
	cmd.MarkFlagsMutuallyExclusive("monitor", "detach")
	for _, flag := range []string{"deadline", "force", "no-deadline"} {
		cmd.MarkFlagsMutuallyExclusive("disable", flag)
	}
	cmd.MarkFlagsMutuallyExclusive("deadline", "force", "no-deadline")
	return cmd
}

func (d *drainOptions) run(ctx context.Context, a *cli.App, c *api.Client, n api.NodeListItem) error {
	label := fmt.Sprintf("%s (%s)", n.Name, cli.ShortID(n.ID, false))
	switch {
	case d.dryRun:
		plan, err := c.PlanDrain(ctx, n.ID, api.DrainSpec{IgnoreSystemJobs: d.ignoreSystem})
		if err != nil {
			return err
		}
		if err := writeDrainPlan(a.Out, plan); err != nil {
			return err
		}
		if err := writeMoves(a.Out, plan.Moves); err != nil {
			return err
		}
		return leftoverError("a drain of node "+n.Name+" would leave", plan.Left)
	case d.monitor:
		if !n.Drain {
			_, err := fmt.Fprintf(a.Out, "Node %s is not draining.\n", label)
			if err != nil {
				return err
			}
			return checkLastDrain(ctx, c, n)
		}
	case d.disable:
		req := api.DrainRequest{MarkEligible: !d.keepIneligible}
		if _, err := c.DrainNode(ctx, n.ID, req, api.WriteOptions{}); err != nil {
			return err
		}
		eligibility := state.NodeEligible
		if d.keepIneligible {
			eligibility = state.NodeIneligible
		}
		_, err := fmt.Fprintf(a.Out,
			"Node %s is no longer draining and is now %s. Allocations that have migrated are not moved back.\n", label,
			eligibility)
		return err
	default:
		if err := d.start(ctx, a, c, n, label); err != nil || d.detach {
			return err
		}
	}
	return d.follow(ctx, a, c, n)
}

// follow monitors a drain, and reports its result.
func (d *drainOptions) follow(ctx context.Context, a *cli.App, c *api.Client, n api.NodeListItem) error {
	started := time.Now()
	monitor := &DrainMonitor{App: a, Client: c, Node: n, Out: a.Out, ignoreSystem: d.ignoreSystem}
	err := monitor.Wait(ctx)
	if ctx.Err() != nil {
		_, err := fmt.Fprintf(a.Out, "Detached; the drain continues. To monitor it: %s\n",
			wording.Command("node drain --monitor", "", n.Name))
		return err
	}
	if err == nil {
		err = checkDrained(ctx, c, n)
	}
	if err != nil {
		return err
	}

	outcome := "is empty"
	if monitor.systemAllocs > 0 {
		outcome = "is running only system jobs"
	}
	_, err = fmt.Fprintf(a.Out, "Node %s %s after %.1f s. To allow new allocations: %s\n", n.Name, outcome,
		time.Since(started).Seconds(), wording.Command("node eligibility --enable", "", n.Name))
	monitor.warnUnplaced(ctx)
	PrintRemoveHint(a, n.Name)
	return err
}

func (d *drainOptions) start(ctx context.Context, a *cli.App, c *api.Client, n api.NodeListItem, label string) error {
	spec := &api.DrainSpec{Deadline: d.deadline, IgnoreSystemJobs: d.ignoreSystem}
	deadlineText := "allocations that remain after " + wording.Duration(d.deadline) + " will be stopped"
	switch {
	case d.force:
		if !d.yes {
			if err := a.Confirm(fmt.Sprintf("Stop all allocations on node %s immediately?", n.Name)); err != nil {
				return err
			}
		}
		spec.Deadline = -1
		deadlineText = "all its allocations stop immediately"
	case d.noDeadline:
		spec.Deadline, deadlineText = 0, "there is no deadline"
	case d.deadline <= 0:
		return errors.New("--deadline must be greater than 0; use --force to stop all allocations immediately, or " +
			"--no-deadline")
	}
	meta := maps.Clone(d.meta)
	if d.message != "" {
		if meta == nil {
			meta = map[string]string{}
		}
		meta["message"] = d.message
	}
	if err := StartDrain(ctx, a, c, n.ID, api.DrainRequest{DrainSpec: spec, Meta: meta}, d.yes); err != nil {
		return err
	}
	_, err := fmt.Fprintf(a.Out, "Draining node %s: it accepts no new allocations; %s.\n", label, deadlineText)
	warnAboutLeftovers(ctx, a, c, n.ID, *spec)
	return err
}

// formatDrain describes the drain of a node for `node status`.
func formatDrain(d *state.Drain) string {
	if d == nil {
		return "false"
	}
	text := "since " + cli.Time(d.StartedAt) + ", no deadline"
	if d.Deadline > 0 {
		text = "since " + cli.Time(d.StartedAt) + ", deadline " + cli.Time(d.Deadline)
	}
	if d.Meta["message"] != "" {
		text += ": " + cli.OneLine(d.Meta["message"])
	}
	return text
}

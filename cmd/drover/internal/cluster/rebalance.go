package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// rebalancer holds the flags and the state of `rebalance`.
type rebalancer struct {
	app      *cli.App
	client   *api.Client
	out      cli.Output
	jobID    string
	query    api.QueryOptions
	dryRun   bool
	yes      bool
	cancel   bool
	monitor  bool
	parallel int
	timeout  time.Duration
}

// NewRebalanceCommand returns the `rebalance` command.
func NewRebalanceCommand(a *cli.App) *cobra.Command {
	r := &rebalancer{app: a, out: cli.Output{ExampleField: "Moves"}}
	cmd := &cobra.Command{
		Use:   "rebalance [job]",
		Short: "Move allocations to nodes that suit them better",
		Long: `Show which allocations would be better placed on another node, for example after a
node has joined or returned, and move them after confirmation. Without a job or
--namespace, the command considers all namespaces.

Each move stays within its group's disruption budget. Groups that have local data,
are being deployed or are not healthy are never moved. The cluster makes the
moves, also if you interrupt the command.`,
		Example: "  drover rebalance --dry-run\n  drover rebalance --yes",
		Args:    cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			r.client, r.jobID = c, strings.Join(args, "")
			return r.run(ctx)
		}),
		ValidArgsFunction: a.CompleteJobs,
	}
	fs := cmd.Flags()
	fs.BoolVar(&r.dryRun, "dry-run", false, "only show the moves")
	fs.BoolVarP(&r.yes, "yes", "y", false, "do not prompt for confirmation")
	fs.IntVar(&r.parallel, "parallel", 4, "maximum number of groups that move an allocation at the same time")
	fs.DurationVar(&r.timeout, "timeout", 10*time.Minute, "maximum time to wait for each move")
	fs.BoolVar(&r.monitor, "monitor", false, "only show the progress of the rebalancing in progress")
	fs.BoolVar(&r.cancel, "cancel", false, "let the moves in progress finish, and start no others")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "monitor", "cancel")
	r.out.AddFlags(cmd)
	return cmd
}

func (r *rebalancer) run(ctx context.Context) error {
	if r.parallel < 1 {
		return fmt.Errorf("--parallel must be at least 1, got %d", r.parallel)
	}
	if r.out.MachineReadable() && !r.dryRun {
		return errors.New("--json and --template require --dry-run")
	}
	r.query.Namespace = r.app.CurrentNamespace()
	if r.jobID == "" {
		r.query.Namespace = cmp.Or(r.query.Namespace, api.AllNamespaces)
	} else if _, _, err := r.client.Job(ctx, r.jobID, r.query); err != nil {
		return err
	}
	if r.cancel || r.monitor {
		return r.attach(ctx)
	}

	plan, err := r.client.PlanRebalance(ctx, r.jobID, r.query)
	if err != nil {
		return err
	}
	err = r.out.Print(r.app.Out, plan, func(w io.Writer) error { return writeRebalancePlan(w, plan) })
	if err != nil || r.dryRun || len(plan.Moves) == 0 {
		return err
	}
	if !r.yes {
		if err := r.app.Confirm(fmt.Sprintf("Move %s?", cli.Plural(len(plan.Moves), "allocation"))); err != nil {
			return fmt.Errorf("%w; nothing was moved", err)
		}
	}
	return r.start(ctx, plan)
}

func writeRebalancePlan(w io.Writer, plan *state.RebalancePlan) error {
	var rows [][]string
	for _, m := range plan.Moves {
		rows = append(rows, []string{m.Namespace, m.Name, cli.ShortID(m.AllocID, false), m.FromName, m.ToName,
			m.Reason})
	}
	if len(rows) == 0 {
		fmt.Fprintln(w, "No allocation would be better placed on another node.")
	} else if err := cli.WriteTable(w, "Namespace|Allocation|ID|From|To|Reason", rows); err != nil {
		return err
	}
	const maxSkipped = 20
	for _, s := range plan.Skipped[:min(len(plan.Skipped), maxSkipped)] {
		fmt.Fprintf(w, "Group %q of job %q stays in place: %s.\n", s.TaskGroup, s.JobID, s.Reason)
	}
	if n := len(plan.Skipped) - maxSkipped; n > 0 {
		fmt.Fprintf(w, "Add --dry-run --json to list %s.\n", cli.Plural(n, "more such group"))
	}
	if plan.Truncated {
		fmt.Fprintln(w, "More allocations may move. Run the command again after these.")
	}
	if plan.BinPacked && len(rows) == 0 {
		fmt.Fprintln(w, "Bin packing does not even out the load of nodes. To change that, run:\n"+
			"  drover operator scheduler set-config --scheduler-algorithm spread")
	}
	return nil
}

// attach cancels the rebalancings in progress, or follows the newest.
func (r *rebalancer) attach(ctx context.Context) error {
	open, err := cli.OpenRestarts(ctx, r.client, r.query.Namespace, r.jobID, true)
	switch {
	case err != nil:
		return err
	case len(open) == 0:
		return errors.New("no rebalancing is in progress")
	case r.cancel:
		return cli.CancelRestarts(ctx, r.app, r.client, open)
	}
	return r.follow(ctx, &open[0], len(open[0].Steps))
}

// start asks the leader for the moves that the user has confirmed.
func (r *rebalancer) start(ctx context.Context, confirmed *state.RebalancePlan) error {
	req := &api.RebalanceRequest{JobID: r.jobID, Parallel: r.parallel, Timeout: r.timeout}
	for _, m := range confirmed.Moves {
		req.AllocIDs = append(req.AllocIDs, m.AllocID)
	}

	resp, err := r.client.Rebalance(ctx, req, api.WriteOptions{Namespace: r.query.Namespace})
	if err != nil {
		return err
	}
	return r.follow(ctx, resp.Restart, len(confirmed.Moves))
}

// follow prints the progress and the result of a rebalancing.
func (r *rebalancer) follow(ctx context.Context, started *state.Restart, confirmed int) error {
	moved := 0
	w := cli.RestartWatcher{App: r.app, Client: r.client, Restart: started}
	w.Command = func(flag string) string {
		if r.jobID == "" {
			return wording.Command("rebalance "+flag, r.app.CurrentNamespace())
		}
		return r.app.CommandLine("rebalance "+flag, started.Namespace, r.jobID)
	}
	w.Report = func(s *state.RestartStep) {
		switch {
		case s.Status != state.StepDone:
		case s.ToID == s.NodeID:
			fmt.Fprintf(r.app.Out, "%s was replaced, but on the same node, %s.\n", s.Name, s.NodeName)
		default:
			moved++
			fmt.Fprintf(r.app.Out, "%s moved from %s to %s.\n", s.Name, s.NodeName, s.ToName)
		}
	}
	if ended, err := w.Follow(ctx); !ended {
		return err
	}

	switch w.Restart.Status {
	case state.RestartCancelled:
		return fmt.Errorf("the rebalancing was cancelled after moving %s", cli.Plural(moved, "allocation"))
	case state.RestartFailed:
		return fmt.Errorf("after moving %s: move %s\n  That move continues in the background, and no others start",
			cli.Plural(moved, "allocation"), w.Restart.Description)
	}

	fmt.Fprintf(r.app.Out, "Moved %s.\n", cli.Plural(moved, "allocation"))
	if moved < confirmed {
		fmt.Fprintf(r.app.Out, "The cluster changed in the meantime, so %s no longer applied. See: drover rebalance "+
			"--dry-run\n", cli.Plural(confirmed-moved, "move"))
	}
	return nil
}

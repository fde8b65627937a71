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
	"github.com/drover-io/drover/internal/pause"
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
are being deployed or are not healthy are never moved. If you interrupt the
command, the moves in progress finish and no others start.`,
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
	return r.execute(ctx, plan)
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

// groupKey identifies the group of a move.
type groupKey struct{ namespace, job, group string }

func groupOf(m *state.RebalanceMove) groupKey { return groupKey{m.Namespace, m.JobID, m.TaskGroup} }

// execute moves allocations in batches. It plans again before each batch, because the cluster may have changed, but
// never moves more allocations of a group than the user has confirmed.
func (r *rebalancer) execute(ctx context.Context, confirmed *state.RebalancePlan) error {
	allowed := map[groupKey]int{}
	for i := range confirmed.Moves {
		allowed[groupOf(&confirmed.Moves[i])]++
	}
	moved := 0
	for {
		var plan *state.RebalancePlan
		if err := r.poll(ctx, func(ctx context.Context) (_ string, err error) {
			plan, err = r.client.PlanRebalance(ctx, r.jobID, r.query)
			return "", err
		}); err != nil {
			return fmt.Errorf("after moving %s: %w", cli.Plural(moved, "allocation"), err)
		}
		batch := nextBatch(plan, allowed, r.parallel)
		if len(batch) == 0 {
			break
		}
		n, err := r.moveBatch(ctx, batch)
		moved += n
		if err != nil {
			return fmt.Errorf("after moving %s: %w", cli.Plural(moved, "allocation"), err)
		}
	}
	fmt.Fprintf(r.app.Out, "Moved %s.\n", cli.Plural(moved, "allocation"))
	if moved < len(confirmed.Moves) {
		fmt.Fprintf(r.app.Out, "The cluster changed in the meantime, so %s no longer applied. See: drover rebalance "+
			"--dry-run\n", cli.Plural(len(confirmed.Moves)-moved, "move"))
	}
	return nil
}

// nextBatch returns up to limit moves of different groups, and deducts them from allowed.
func nextBatch(plan *state.RebalancePlan, allowed map[groupKey]int, limit int) (batch []state.RebalanceMove) {
	inBatch := map[groupKey]bool{}
	for _, m := range plan.Moves {
		if key := groupOf(&m); len(batch) < limit && allowed[key] > 0 && !inBatch[key] {
			inBatch[key] = true
			allowed[key]--
			batch = append(batch, m)
		}
	}
	return batch
}

// moveBatch starts the moves and waits for them. It returns the number of allocations that changed nodes.
func (r *rebalancer) moveBatch(ctx context.Context, batch []state.RebalanceMove) (moved int, err error) {
	for _, m := range batch {
		_, err := r.client.RescheduleAllocation(ctx, m.AllocID, api.WriteOptions{Namespace: m.Namespace})
		if err != nil {
			return 0, fmt.Errorf("move %s: %w", m.Name, err)
		}
	}
	for _, m := range batch {
		var replacement *api.AllocListItem
		if err := r.poll(ctx, func(ctx context.Context) (pending string, err error) {
			replacement, pending, err = r.checkMove(ctx, &m)
			return pending, err
		}); err != nil {
			return moved, fmt.Errorf("move %s: %w\n  The move continues in the background. See: %s", m.Name, err,
				wording.Command("job status", m.Namespace, m.JobID))
		}
		switch {
		case replacement == nil:
			fmt.Fprintf(r.app.Out, "%s stopped and is no longer needed.\n", m.Name)
		case replacement.NodeID == m.FromID:
			fmt.Fprintf(r.app.Out, "%s was replaced, but on the same node, %s.\n", m.Name, m.FromName)
		default:
			moved++
			fmt.Fprintf(r.app.Out, "%s moved from %s to %s.\n", m.Name, m.FromName, replacement.NodeName)
		}
	}
	return moved, nil
}

// checkMove returns the progress of a move. A move without a replacement is complete if the job was stopped or scaled
// down in the meantime.
func (r *rebalancer) checkMove(ctx context.Context, m *state.RebalanceMove) (*api.AllocListItem, string, error) {
	q := api.QueryOptions{Namespace: m.Namespace}
	all, _, err := api.All(ctx, cli.JobAllocs(r.client, m.JobID), q)
	if err != nil {
		return nil, "", err
	}
	replacement, pending := moveProgress(m, all)
	if replacement != nil {
		return replacement, pending, nil
	}
	j, _, err := r.client.Job(ctx, m.JobID, q)
	if err != nil {
		return nil, "", err
	}
	if g := j.Group(m.TaskGroup); j.Stop || g == nil || m.Index >= j.CountInForce(g) {
		return nil, "", nil
	}
	if p := j.JobSummary.Condition.Preparation; p != nil && p.Status.Failed {
		return nil, "", fmt.Errorf("the allocation keeps running until its replacement can start: %s",
			cli.OneLine(p.Status.Error))
	}
	return nil, pending, nil
}

// moveProgress returns the replacement of a moved allocation, if any, and what the move is waiting for, or "" if it is
// complete.
func moveProgress(m *state.RebalanceMove, all []api.AllocListItem) (replacement *api.AllocListItem, pending string) {
	oldRuns := false
	for i := range all {
		switch a := &all[i]; {
		case a.ID == m.AllocID:
			oldRuns = a.ClientStatus == state.ClientRunning || a.ClientStatus == state.ClientPending
		case a.Name == m.Name && a.DesiredStatus == state.DesiredRun && !a.Canary:
			replacement = a
		}
	}
	switch {
	case replacement == nil:
		return nil, "no replacement has been placed"
	case replacement.ClientStatus != state.ClientRunning || replacement.NotReady != "":
		return replacement, "the replacement is not ready: " + cmp.Or(replacement.NotReady, replacement.ClientStatus)
	case replacement.Health == state.HealthStarting || replacement.Health == state.HealthUnhealthy:
		return replacement, "the replacement is not healthy yet"
	case oldRuns:
		return replacement, "the old allocation has not stopped yet"
	}
	return replacement, ""
}

// poll calls check until nothing is pending or the timeout expires. It retries while the cluster is unavailable.
func (r *rebalancer) poll(parent context.Context, check func(context.Context) (pending string, err error)) error {
	ctx, cancel := context.WithTimeout(parent, r.timeout)
	defer cancel()
	last := "no response from the cluster"
	for {
		pending, err := check(ctx)
		switch {
		case parent.Err() != nil:
			return parent.Err()
		case ctx.Err() != nil:
			return fmt.Errorf("not finished after %s: %s", r.timeout, last)
		case errors.Is(err, api.ErrNoLeader), errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable):
			last = cli.BriefError(err)
		case err != nil || pending == "":
			return err
		default:
			last = pending
		}
		_ = pause.For(ctx, cli.RetryInterval) // the next check reports an expired context
	}
}

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
)

const (
	// removalPollInterval is how often `node remove` checks the progress of the removal.
	removalPollInterval = 200 * time.Millisecond
	// removalTimeout limits the wait for a removal. Key rotation waits a minute for a node that has just become
	// unreachable.
	removalTimeout = 3 * time.Minute
)

// remover holds the flags and the state of `drover node remove`.
type remover struct {
	*cli.App
	yes, force, dryRun bool
	deadline           time.Duration
	output             cli.Output

	client *api.Client
	plan   *api.RemovalPlan

	showedMoves bool // the plan has named published ports that the drain moves
}

func newNodeRemove(a *cli.App) *cobra.Command {
	r := &remover{App: a, output: cli.Output{ExampleField: "Name"}}
	cmd := &cobra.Command{
		Use:   "remove <node>",
		Short: "Remove a node from the cluster permanently",
		Long: `Remove a server or worker, alive or dead, from the cluster permanently. Specify the node
by name, ID or unique ID prefix. The command shows its plan and prompts
for confirmation.

A reachable node is drained first. The allocations of an unreachable node are replaced
immediately and their volume claims are released, so power the node off first. A server
then gives up leadership and its vote; this is refused if the cluster would lose quorum.
The node's key is revoked and the gossip key is rotated. Its agent stops its tasks and
exits, now or when it next reaches a server. The data on its disks is not deleted.

The command succeeds once all steps are complete. If it is interrupted, run it again.`,
		Example: `  drover node remove m7
  drover node remove --dry-run m7
  drover node remove --force m7   # a stolen node: revoke its key without a drain`,
		SuggestFor: []string{"rm", "delete", "purge"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			r.client = c
			return r.run(ctx, args[0])
		}),
		ValidArgsFunction: a.CompleteNodes,
	}
	fs := cmd.Flags()
	fs.BoolVarP(&r.yes, "yes", "y", false, "skip the confirmation prompt")
	fs.BoolVar(&r.dryRun, "dry-run", false, "show the plan and exit")
	fs.BoolVar(&r.force, "force", false, "skip the drain and replace the node's allocations immediately")
	fs.DurationVar(&r.deadline, "deadline", time.Hour, "stop the allocations that have not migrated after this time")
	cmd.MarkFlagsMutuallyExclusive("force", "deadline")
	r.output.AddJSONFlags(cmd)
	return cmd
}

func (r *remover) run(ctx context.Context, name string) (err error) {
	if r.deadline <= 0 {
		return errors.New("--deadline must be greater than 0; use --force to skip the drain")
	}
	r.plan, err = r.client.PlanRemoval(ctx, name)
	switch {
	case errors.Is(err, api.ErrNoLeader):
		return fmt.Errorf("cannot remove %s: %s\n  Removing a node requires a quorum. Bring a server back or, if the "+
			"quorum is lost permanently, run: drover operator recover", name, cli.BriefError(err))
	case err != nil:
		return err
	case r.plan.Refusal != nil:
		return r.plan.Refusal
	}
	repeated := r.plan.Removed
	if !repeated || r.dryRun {
		err = r.prepare(ctx)
	}
	if err != nil || r.dryRun {
		return err
	}
	if err := r.remove(ctx); err != nil {
		return r.incompleteError(ctx, err)
	}
	r.plan.RemovalStatus = api.RemovalStatus{Removed: true}
	return r.output.Print(r.Out, r.plan, func(w io.Writer) error { return writeRemoved(w, r.plan, repeated) })
}

// prepare prints the plan, prompts for confirmation and drains the node.
func (r *remover) prepare(ctx context.Context) error {
	drain, err := r.planDrain(ctx)
	if err != nil {
		return err
	}

	r.showedMoves = len(drain.Moves) > 0
	show := func(w io.Writer) error { return errs.First(r.writePlan(w, drain.Allocs), writeMoves(w, drain.Moves)) }
	if r.dryRun {
		return r.output.Print(r.Out, r.plan, show)
	}
	if err := show(r.Err); err != nil {
		return err
	}
	if !r.yes {
		if err := r.Confirm(fmt.Sprintf("Remove %s permanently?", r.plan.Name)); err != nil {
			return err
		}
	}
	if !r.shouldDrain() {
		return nil
	}
	if err := r.drain(ctx, drain.Allocs); err != nil {
		return r.incompleteError(ctx, err)
	}
	return nil
}

// incompleteError adds instructions for resuming the removal to err.
func (r *remover) incompleteError(ctx context.Context, err error) error {
	next := fmt.Sprintf("The removal of %s is not complete. To resume it: drover node remove %s", r.plan.Name,
		r.plan.NodeID)
	if ctx.Err() != nil {
		fmt.Fprintln(r.Err, next)
		return ctx.Err()
	}
	return fmt.Errorf("%s\n  %s", cli.FormatError(r.App, err), next)
}

// remove requests the removal, retrying until the cluster accepts it, and waits until it is complete.
func (r *remover) remove(ctx context.Context) error {
	lastPending, requested := "", false
	for start := time.Now(); ; {
		status, err := r.status(ctx)
		switch {
		case !requested && !status.Removed:
			_, err = r.client.RemoveNode(ctx, r.plan.NodeID, api.WriteOptions{})
			if requested = err == nil; !requested && r.isPermanentError(ctx, err) {
				return err
			}
		case status.Removed && status.Pending == "":
			return nil
		case errors.Is(err, api.ErrForbidden): // the caller's token was revoked meanwhile
			return err
		case status.Removed && status.Pending != lastPending:
			lastPending = status.Pending
			fmt.Fprintf(r.Err, "%s.\n", cli.UpperFirst(lastPending))
		}
		if time.Since(start) > removalTimeout {
			return errors.Join(fmt.Errorf("timed out after %s: %s; see `drover operator ca status`",
				wording.Duration(removalTimeout), cmp.Or(lastPending, "the removal is not confirmed")), err)
		}
		if err := pause.For(ctx, removalPollInterval); err != nil {
			return err
		}
	}
}

// isPermanentError reports whether retrying the request is pointless. The agent that is being removed is also denied
// once an earlier attempt has succeeded, so a denial is only permanent if the agent does not learn of its removal
// shortly afterwards.
func (r *remover) isPermanentError(ctx context.Context, err error) bool {
	if errors.Is(err, api.ErrForbidden) {
		_ = pause.For(ctx, 10*removalPollInterval) // the next request reports a canceled context
		status, statusErr := r.status(ctx)
		return statusErr != nil || !status.Removed
	}
	return errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrInvalid) || cli.IsNotFound(err)
}

// status returns the progress of the removal. If this command is connected to the agent that is being removed, that
// agent can no longer forward requests, and reports the status that the leader sent it.
func (r *remover) status(ctx context.Context) (api.RemovalStatus, error) {
	if local, err := r.client.AgentRemoval(ctx); err == nil && local.NodeID == r.plan.NodeID {
		return local.RemovalStatus, nil
	}
	plan, err := r.client.PlanRemoval(ctx, r.plan.NodeID)
	if err != nil {
		return api.RemovalStatus{}, err
	}
	return plan.RemovalStatus, nil
}

// PrintRemoveHint suggests `node remove` from a command that performs only one step of a removal.
func PrintRemoveHint(a *cli.App, name string) {
	fmt.Fprintf(a.Err, "To remove a node from the cluster permanently, in one step: %s\n",
		wording.Command("node remove", "", name))
}

// RemoveHelp is appended to the help of commands that perform only one step of a removal.
const RemoveHelp = `

To remove a node from the cluster permanently, use "drover node remove".`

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
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/pause"
)

const (
	// removeEvery is how often `node remove` looks at how far the removal has come.
	removeEvery = 200 * time.Millisecond
	// removalWithin bounds the wait for that. Key rotation waits a minute for a node that has just become unreachable.
	removalWithin = 3 * time.Minute
	// retireLevel is the level from which a removed agent stops its tasks.
	retireLevel = 4
)

// removing is a run of `drover node remove`.
type removing struct {
	*cli.App
	yes, force, dryRun bool
	deadline           time.Duration
	format             cli.Output

	c    *api.Client
	plan *api.RemovalPlan
	// oldAgent is set if the machine's agent does not stop its tasks when it is removed.
	oldAgent bool
}

func newNodeRemove(a *cli.App) *cobra.Command {
	r := &removing{App: a, format: cli.Output{ExampleField: "Name"}}
	cmd := &cobra.Command{
		Use:   "remove <node>",
		Short: "Remove a machine from the cluster: alive or dead, server or worker",
		Long: `Remove a machine from the cluster permanently. Name it by its name, its node ID or a
unique prefix of that. The command shows what will happen, and asks on a terminal.

A reachable node is drained first; the allocations of an unreachable one are replaced
immediately and their volume claims released, so power it off first. A server then
gives up leadership and its vote; that is refused if the rest would have no quorum.
The machine's key is revoked and the gossip key rotated. Its agent stops its tasks and
exits, now or when it next reaches a server. The data on its disks is not deleted.

The command succeeds when all of this is done. If it is interrupted, run it again.`,
		Example: `  drover node remove m7
  drover node remove --dry-run m7
  drover node remove --force m7   # it was stolen: revoke its key without a drain`,
		SuggestFor: []string{"rm", "delete", "purge"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			r.c = c
			return r.run(ctx, args[0])
		}),
		ValidArgsFunction: a.CompleteNodes,
	}
	fs := cmd.Flags()
	fs.BoolVarP(&r.yes, "yes", "y", false, "do not ask")
	fs.BoolVar(&r.dryRun, "dry-run", false, "only show what would happen")
	fs.BoolVar(&r.force, "force", false, "do not drain: replace the node's allocations immediately")
	fs.DurationVar(&r.deadline, "deadline", time.Hour, "stop what the drain has not moved after this time")
	cmd.MarkFlagsMutuallyExclusive("force", "deadline")
	r.format.AddJSONFlags(cmd)
	return cmd
}

func (r *removing) run(ctx context.Context, name string) (err error) {
	if r.deadline <= 0 {
		return errors.New("--deadline must be more than 0; use --force to skip the drain")
	}
	r.plan, err = r.c.PlanRemoval(ctx, name)
	switch {
	case errors.Is(err, &api.Error{Code: api.CodeNoRoute}):
		return r.runOnOldServers(ctx, name)
	case errors.Is(err, api.ErrNoLeader):
		return fmt.Errorf("cannot remove %s: %s\n  Removing a machine needs a quorum. Bring a server back or, if the "+
			"quorum is lost permanently, run: drover operator recover", name, humanize.BriefError(err))
	case err != nil:
		return err
	case r.plan.Refusal != nil:
		return r.plan.Refusal
	}
	repeated := r.plan.Removed
	if repeated && !r.dryRun { // a removal below level 4 has left the node listed
		_, err = r.c.RemoveNode(ctx, r.plan.NodeID, api.WriteOptions{})
	} else {
		err = r.prepare(ctx)
	}
	if err != nil || r.dryRun {
		return err
	}
	if err := r.remove(ctx); err != nil {
		return r.unfinished(ctx, err)
	}
	r.plan.RemovalStatus = api.RemovalStatus{Removed: true}
	return r.format.Print(r.Out, r.plan, func(w io.Writer) error { return writeRemoved(w, r.plan, repeated) })
}

// prepare shows the plan, asks, and drains the node.
func (r *removing) prepare(ctx context.Context) error {
	if r.plan.Client && !r.plan.Removed {
		n, _, err := r.c.Node(ctx, r.plan.NodeID, api.QueryOptions{})
		if err != nil {
			return err
		}
		r.oldAgent = n.Node.Level < retireLevel
	}
	steps, err := r.planDrain(ctx)
	if err != nil {
		return err
	}
	show := func(w io.Writer) error { return r.writePlan(w, steps) }
	if r.dryRun {
		return r.format.Print(r.Out, r.plan, show)
	}
	if err := show(r.Err); err != nil {
		return err
	}
	if !r.yes && cli.IsTerminal(r.In) {
		if err := r.Confirm(fmt.Sprintf("Remove %s permanently?", r.plan.Name)); err != nil {
			return err
		}
	}
	if !r.drains() {
		return nil
	}
	if err := r.drain(ctx, steps); err != nil {
		return r.unfinished(ctx, err)
	}
	return nil
}

// unfinished adds to an error how to continue.
func (r *removing) unfinished(ctx context.Context, err error) error {
	next := fmt.Sprintf("The removal of %s is not complete. Continue it: drover node remove %s", r.plan.Name,
		r.plan.NodeID)
	if ctx.Err() != nil {
		fmt.Fprintln(r.Err, next)
		return ctx.Err()
	}
	return fmt.Errorf("%s\n  %s", cli.FormatError(r.App, err), next)
}

// remove requests the removal until the cluster reports it, and waits until it is complete.
func (r *removing) remove(ctx context.Context) error {
	said, requested := "", false
	for began := time.Now(); ; {
		status, err := r.status(ctx)
		switch {
		case !requested && !status.Removed:
			_, err = r.c.RemoveNode(ctx, r.plan.NodeID, api.WriteOptions{})
			if requested = err == nil; !requested && r.refused(ctx, err) {
				return err
			}
		case status.Removed && status.Pending == "", cli.IsNotFound(err): // below level 4 a server may leave no row
			return nil
		case errors.Is(err, api.ErrForbidden): // an agent of level 3 that has removed itself
			return err
		case status.Removed && status.Pending != said:
			said = status.Pending
			fmt.Fprintf(r.Err, "%s.\n", humanize.UpperFirst(said))
		}
		if time.Since(began) > removalWithin {
			return errors.Join(fmt.Errorf("timed out after %s: %s; see `drover operator ca status`",
				brieflyFor(removalWithin), cmp.Or(said, "the removal is not confirmed")), err)
		}
		if err := pause.For(ctx, removeEvery); err != nil {
			return err
		}
	}
}

// refused reports whether repeating a request is pointless. The agent that is being removed is refused too, once an
// earlier attempt has succeeded; it then learns of that within moments.
func (r *removing) refused(ctx context.Context, err error) bool {
	if errors.Is(err, api.ErrForbidden) {
		_ = pause.For(ctx, 10*removeEvery) // the next request reports a canceled context
		status, unknown := r.status(ctx)
		return unknown != nil || !status.Removed
	}
	return errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrInvalid) || cli.IsNotFound(err)
}

// status is how far the removal has come. If this command uses the machine's own agent, that agent can no longer
// forward requests, and reports what the leader tells it about itself.
func (r *removing) status(ctx context.Context) (api.RemovalStatus, error) {
	if own, err := r.c.AgentRemoval(ctx); err == nil && own.NodeID == r.plan.NodeID {
		return own.RemovalStatus, nil
	}
	now, err := r.c.PlanRemoval(ctx, r.plan.NodeID)
	if err != nil {
		return api.RemovalStatus{}, err
	}
	return now.RemovalStatus, nil
}

// runOnOldServers removes a node from a cluster whose leader cannot plan a removal, as that version's command does.
func (r *removing) runOnOldServers(ctx context.Context, name string) error {
	n, err := r.c.FindNode(ctx, name, api.QueryOptions{})
	if err != nil {
		return err
	}
	if r.dryRun {
		return errors.New("--dry-run needs servers of this version: upgrade them first")
	}
	fmt.Fprintln(r.Err, "The leader runs an older version: the node is removed without a drain.")
	if !r.yes && cli.IsTerminal(r.In) {
		if err := r.Confirm(fmt.Sprintf("Remove %s permanently?", n.Name)); err != nil {
			return err
		}
	}
	done, err := r.c.RemoveNode(ctx, n.ID, api.WriteOptions{})
	if err != nil {
		return err
	}
	p := &api.RemovalPlan{
		NodeID: n.ID, Name: n.Name, Server: done.Server, Client: true, Secure: true, Allocations: n.Allocs,
		Variables: done.Variables, HiddenVariables: done.Hidden, RemovalStatus: api.RemovalStatus{Removed: true},
	}
	return r.format.Print(r.Out, p, func(w io.Writer) error { return writeRemoved(w, p, false) })
}

// PrintRemoveHint suggests `node remove` from a command that performs only one step of a removal.
func PrintRemoveHint(a *cli.App, name string) {
	fmt.Fprintf(a.Err, "To remove a machine from the cluster permanently, in one step: drover node remove %s\n",
		humanize.ShellQuote(name))
}

// RemoveHelp is appended to the help of commands that perform only one step of a removal.
const RemoveHelp = `

To remove a machine from the cluster permanently, use "drover node remove".`

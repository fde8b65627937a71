package daemon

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
	"github.com/drover-io/drover/cmd/drover/internal/node"
	"github.com/drover-io/drover/internal/wording"
)

// cancelDrainTimeout limits the request that cancels a drain before the command exits.
const cancelDrainTimeout = 5 * time.Second

// leaveOptions holds the flags of `agent leave` and `server leave`.
type leaveOptions struct {
	out      cli.Output
	drain    bool
	force    bool
	yes      bool
	deadline time.Duration
}

func (o *leaveOptions) addFlags(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.BoolVar(&o.drain, "drain", false, "drain the node before leaving")
	fs.BoolVarP(&o.yes, "yes", "y", false, "with --drain, skip the confirmation of published ports that move")
	fs.DurationVar(&o.deadline, "deadline", time.Hour,
		"cancel the drain after this time and keep the agent in the cluster")
	fs.BoolVar(&o.force, "force", false,
		"leave even if allocations are running on the node; they keep running unsupervised")
	o.out.ExampleField = "Name"
	o.out.AddJSONFlags(cmd)
}

const leaveLong = `
A server first transfers leadership and gives up its vote. If the remaining servers
would lose quorum, the command fails and changes nothing. A node without allocations
is marked down immediately. A node with allocations requires --drain or --force.

Leaving does not stop containers. An agent that is restarted with its data directory
rejoins the cluster, including after a reboot, so disable its service. To restart an
agent, stop its process instead of using this command.` + node.RemoveHelp

func newAgentLeave(a *cli.App) *cobra.Command {
	var o leaveOptions
	var ref cli.AgentSelector
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Remove an agent from the cluster and stop it",
		Long: `Make an agent leave the cluster and stop it. By default this is the agent that you
are connected to; use --node or --server to select another.
` + leaveLong,
		Example: "  drover agent leave\n  drover agent leave --drain --node m3",
		Args:    cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			target, err := ref.Ref()
			if err != nil {
				return err
			}
			if fs := cmd.Flags(); target == (api.AgentRef{}) && (fs.Changed("node") || fs.Changed("server")) {
				return errors.New("--node or --server is empty; is a shell variable unset?")
			}
			return o.leave(cmd.Context(), a, target)
		},
	}
	ref.AddFlags(cmd, a)
	o.addFlags(cmd)
	return cmd
}

func newServerLeave(a *cli.App) *cobra.Command {
	var o leaveOptions
	cmd := &cobra.Command{
		Use:   "leave <server>",
		Short: "Remove a server from the cluster and stop it",
		Long: `Make a server leave the cluster and stop it. Specify the server by name, node ID
or unique prefix.
` + leaveLong,
		Example:           "  drover server leave s3",
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: a.CompleteAgents,
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.leave(cmd.Context(), a, api.AgentRef{Server: args[0]})
		},
	}
	o.addFlags(cmd)
	return cmd
}

func (o *leaveOptions) leave(ctx context.Context, a *cli.App, target api.AgentRef) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	if o.drain {
		self, err := c.SelfOf(ctx, target)
		if err != nil {
			return err
		}
		if err := checkNotLastVoter(ctx, c, self); err != nil {
			return err
		}
		if self.Client {
			if err := o.drainNode(ctx, a, c, self); err != nil {
				return err
			}
		}
	}
	v, err := c.LeaveAgent(ctx, target, o.force)
	if err != nil {
		return err
	}
	return o.out.Print(a.Out, v, func(w io.Writer) error {
		defer node.PrintRemoveHint(a, v.Name)
		return printLeaveResult(w, v)
	})
}

// checkNotLastVoter returns an error if self is the cluster's only voter, so that its node is not drained in vain.
func checkNotLastVoter(ctx context.Context, c *api.Client, self *api.AgentSelf) error {
	if !self.Server {
		return nil
	}
	conf, _, err := c.RaftConfiguration(ctx, api.QueryOptions{})
	if err != nil {
		return err
	}
	for _, s := range conf.Servers {
		if s.Voter && s.ID != self.NodeID {
			return nil
		}
	}
	return fmt.Errorf("server %s is the last voter and cannot leave the cluster\n  To only drain its node: %s",
		self.Name, wording.Command("node drain", "", self.Name))
}

func printLeaveResult(w io.Writer, v *api.LeaveResponse) error {
	fmt.Fprintf(w, "Agent %s (%s) left the cluster and is stopping.\n", v.Name, cli.ShortID(v.NodeID, false))
	if v.Server {
		fmt.Fprintln(w, "It is no longer a voter.")
	}
	switch {
	case v.Down:
		fmt.Fprintln(w, "Its node had no allocations and is marked down.")
	case v.Allocations > 0:
		fmt.Fprintf(w, "%s will keep running on its node until the node has been disconnected for lost_after.\n",
			cli.Plural(v.Allocations, "allocation"))
	}
	return nil
}

// drainNode drains the agent's node, like `node drain`, and waits until it has no allocations. If the drain does not
// finish, drainNode cancels it and the agent stays in the cluster.
func (o *leaveOptions) drainNode(ctx context.Context, a *cli.App, c *api.Client, self *api.AgentSelf) error {
	n, err := c.FindNode(ctx, self.NodeID, api.QueryOptions{})
	if err != nil {
		return err
	}
	started := !n.Drain // otherwise a drain is already in progress
	if started {
		req := api.DrainRequest{DrainSpec: &api.DrainSpec{},
			Meta: map[string]string{"message": "the agent is leaving the cluster"}}
		if err := node.StartDrain(ctx, a, c, n.ID, req, o.yes); err != nil {
			return err
		}
	}
	fmt.Fprintf(a.Err, "Draining node %s: it accepts no new allocations.\n", n.Name)
	drainCtx, cancel := context.WithTimeoutCause(ctx, o.deadline, fmt.Errorf("timed out after %s", o.deadline))
	defer cancel()
	monitor := &node.DrainMonitor{App: a, Client: c, Node: n, Out: a.Err}
	if err = monitor.Wait(drainCtx); err == nil {
		return nil
	}
	if started {
		cancelCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelDrainTimeout)
		defer cancel()
		if _, cancelErr := c.DrainNode(cancelCtx, n.ID, api.DrainRequest{}, api.WriteOptions{}); cancelErr != nil {
			return fmt.Errorf("drain %s: %w\n  The agent stays in the cluster, and the drain could not be canceled: %w",
				n.Name, err, cancelErr)
		}
	}
	hint := fmt.Sprintf("Remaining: %s. The agent stays in the cluster. To undo: %s",
		cmp.Or(node.AllocNames(monitor.Remaining), "unknown"), wording.Command("node eligibility --enable", "", n.Name))
	if ctx.Err() != nil {
		fmt.Fprintln(a.Err, hint)
		return err
	}
	return fmt.Errorf("drain %s: %w\n  %s", n.Name, err, hint)
}

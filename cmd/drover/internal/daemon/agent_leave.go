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
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/cmd/drover/internal/node"
)

// farewell is how long canceling a drain may take when the command is about to end.
const farewell = 5 * time.Second

// leaving are the flags of the leave commands.
type leaving struct {
	out      cli.Output
	drain    bool
	force    bool
	deadline time.Duration
}

func (l *leaving) addFlags(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.BoolVar(&l.drain, "drain", false, "first move the node's allocations to other nodes")
	fs.DurationVar(&l.deadline, "deadline", time.Hour, "give up the drain after this time; the agent then stays")
	fs.BoolVar(&l.force, "force", false, "leave even if allocations run on the node; they keep running unsupervised")
	l.out.ExampleField = "Name"
	l.out.AddJSONFlags(cmd)
}

const leaveLong = `
A server first hands over leadership and gives up its vote. The command fails and
changes nothing if the remaining servers could not go on without it. A node
without allocations is marked down at once; one with allocations must be drained
or forced. Leaving stops no container, and an agent that is started again with its
data directory rejoins the cluster, also after a reboot: disable its service.

To restart an agent, do not use this command: stop its process.` + node.RemoveHelp

func newAgentLeave(a *cli.App) *cobra.Command {
	var l leaving
	var ref cli.AgentSelector
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Remove an agent from the cluster and stop it",
		Long: "Make an agent leave the cluster and stop it: the one you are connected to,\n" +
			"or the one that --node or --server names.\n" + leaveLong,
		Example: "  drover agent leave\n  drover agent leave --drain --node m3",
		Args:    cli.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			who, err := ref.Ref()
			if err != nil {
				return err
			}
			if fs := cmd.Flags(); who == (api.AgentRef{}) && (fs.Changed("node") || fs.Changed("server")) {
				return errors.New("--node or --server is empty; is a variable of the shell unset?")
			}
			return l.leave(cmd.Context(), a, who)
		},
	}
	ref.AddFlags(cmd, a)
	l.addFlags(cmd)
	return cmd
}

func newServerLeave(a *cli.App) *cobra.Command {
	var l leaving
	cmd := &cobra.Command{
		Use:   "leave <server>",
		Short: "Remove a server from the cluster and stop it",
		Long: "Make a server leave the cluster and stop it. Name it by its name, its\n" +
			"node ID or a unique prefix.\n" + leaveLong,
		Example:           "  drover server leave s3",
		Args:              cli.RangeArgs(1, 1),
		ValidArgsFunction: a.CompleteAgents,
		RunE: func(cmd *cobra.Command, args []string) error {
			return l.leave(cmd.Context(), a, api.AgentRef{Server: args[0]})
		},
	}
	l.addFlags(cmd)
	return cmd
}

func (l *leaving) leave(ctx context.Context, a *cli.App, who api.AgentRef) error {
	c, err := a.Client()
	if err != nil {
		return err
	}
	if l.drain {
		self, err := c.SelfOf(ctx, who)
		if err != nil {
			return err
		}
		if err := mayLeave(ctx, c, self); err != nil {
			return err
		}
		if self.Client {
			if err := l.empty(ctx, a, c, self); err != nil {
				return err
			}
		}
	}
	v, err := c.LeaveAgent(ctx, who, l.force)
	if err != nil {
		return err
	}
	return l.out.Print(a.Out, v, func(w io.Writer) error {
		defer node.PrintRemoveHint(a, v.Name)
		return printLeft(w, v)
	})
}

// mayLeave refuses the cluster's only server, before its node is emptied for nothing.
func mayLeave(ctx context.Context, c *api.Client, self *api.AgentSelf) error {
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
	return fmt.Errorf("server %s is the last voter: without it there is no cluster\n"+
		"  To empty its node only: drover node drain %s", self.Name, self.Name)
}

func printLeft(w io.Writer, v *api.LeaveResponse) error {
	fmt.Fprintf(w, "Agent %s (%s) left the cluster and is stopping.\n", v.Name, humanize.ShortID(v.NodeID, false))
	if v.Server {
		fmt.Fprintln(w, "It is no longer a voter.")
	}
	switch {
	case v.Down:
		fmt.Fprintln(w, "Its node is down; it ran no allocations.")
	case v.Allocations > 0:
		fmt.Fprintf(w, "%s keep running on its node until it has been disconnected for lost_after.\n",
			humanize.Plural(v.Allocations, "allocation"))
	}
	return nil
}

// empty drains the agent's node, as `node drain` does, until nothing is left on it. A drain that does not get that far
// is canceled: the agent stays.
func (l *leaving) empty(ctx context.Context, a *cli.App, c *api.Client, self *api.AgentSelf) error {
	n, err := c.FindNode(ctx, self.NodeID, api.QueryOptions{})
	if err != nil {
		return err
	}
	begun := false
	if !n.Drain { // else somebody has begun already
		req := api.DrainRequest{DrainSpec: &api.DrainSpec{}, Meta: map[string]string{"message": "its agent leaves"}}
		_, err := c.DrainNode(ctx, n.ID, req, api.WriteOptions{})
		if begun = err == nil; !begun && !cli.IsUpgradePending(err) {
			return err
		}
	}
	fmt.Fprintf(a.Err, "Draining node %s: it takes no new allocations.\n", n.Name)
	within, cancel := context.WithTimeoutCause(ctx, l.deadline, fmt.Errorf("it took longer than %s", l.deadline))
	defer cancel()
	f := &node.DrainMonitor{App: a, Client: c, Node: n, Out: a.Err}
	if begun || n.Drain {
		err = f.Wait(within)
	} else {
		f.Remaining, err = moveEach(within, c, n, a.Err)
	}
	if err == nil {
		return nil
	}
	if begun {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewell)
		defer cancel()
		if _, stuck := c.DrainNode(last, n.ID, api.DrainRequest{}, api.WriteOptions{}); stuck != nil {
			return fmt.Errorf("drain %s: %w\n  The agent stays, and the drain goes on: %w", n.Name, err, stuck)
		}
	}
	stays := fmt.Sprintf("Left: %s. The agent stays. Undo: drover node eligibility --enable %s",
		cmp.Or(node.AllocNames(f.Remaining), "unknown"), n.Name)
	if ctx.Err() != nil {
		fmt.Fprintln(a.Err, stays)
		return err
	}
	return fmt.Errorf("drain %s: %w\n  %s", n.Name, err, stays)
}

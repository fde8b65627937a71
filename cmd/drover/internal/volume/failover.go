package volume

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func newVolumeFailover(a *cli.App) *cobra.Command {
	var to string
	var yes bool
	cmd := &cobra.Command{
		Use:   "failover <volume>",
		Short: "Make a replica the primary, losing the latest writes",
		Long: `Make a replica the primary of a pool volume whose primary node has failed. Replication is
asynchronous, so the writes that had not reached the replica are lost. The command shows
how many seconds that can be, and asks for confirmation. It is not limited by max_loss.
The other volumes of the same allocation fail over with it.

Power the old node off first, unless its group is a singleton: a node that is only cut off
keeps running its tasks. If it returns, it keeps its data as a snapshot named lost-...

While the primary node works, use "drover volume move", which loses nothing.`,
		Example:    "  drover volume failover pg\n  drover volume failover pg --to m3 --yes",
		SuggestFor: []string{"promote"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			return failover(ctx, a, c, args[0], to, yes)
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	cmd.Flags().StringVar(&to, "to", "", "name or ID of the replica's node (default: the newest replica)")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	_ = cmd.RegisterFlagCompletionFunc("to", completeNodeFlag(a)) // cannot fail: the flag is defined above
	return cmd
}

func failover(ctx context.Context, a *cli.App, c *api.Client, name, to string, yes bool) error {
	v, _, err := c.Volume(ctx, name, api.QueryOptions{})
	if err != nil {
		return err
	}
	if primaryOf(v) == nil {
		return fmt.Errorf("volume %q has no replicas, which only pool volumes can have", name)
	}
	req := api.VolumeFailoverRequest{Generation: v.Pool.Generation}
	if req.NodeID, err = nodeID(ctx, c, to); err != nil {
		return err
	}
	target, err := failoverTarget(v, cmp.Or(req.NodeID, v.Replication.FailoverTarget))
	if err != nil {
		return err
	}
	m := &volumeMonitor{App: a, client: c, name: name}
	if target.NodeID == v.NodeID && v.Replication.FailoverTarget == v.NodeID && v.Pool.Successor() == nil {
		fmt.Fprintf(a.Out, "Volume %q has already failed over, together with another volume.\n", name)
		return m.until(ctx, m.promoted)
	}

	req.NodeID = target.NodeID // the one whose loss is confirmed
	fmt.Fprintf(a.Out, "Primary node %s: %s.\nReplication is asynchronous. A failover to node %s loses %s.\n",
		v.NodeName,
		v.Replication.Members[0].Status, target.NodeName, cmp.Or(target.LossText, "the writes that it lacks"))
	others := v.Replication.FailsOverWith[target.NodeID]
	if len(others) > 0 {
		fmt.Fprintf(a.Out, "The volumes that are used with it fail over too: %s.\n", strings.Join(others, ", "))
	}
	if len(primaryOf(v).Status.Unit) > len(others)+1 {
		fmt.Fprintf(a.Err, "Warning: node %s may lack a volume that is used with it. Its job then waits until you "+
			"restore that volume.\n", target.NodeName)
	}
	if !yes {
		if err := a.Confirm(fmt.Sprintf("Fail volume %q over to node %s?", name, target.NodeName)); err != nil {
			return err
		}
	}
	if _, err := c.FailoverVolume(ctx, name, req, api.WriteOptions{}); err != nil {
		return err
	}
	return m.until(ctx, m.promoted)
}

// failoverTarget returns the member on a node or, if nodeID is empty, the newest usable replica.
func failoverTarget(v *api.VolumeView, nodeID string) (target *api.VolumeMember, err error) {
	var newest *state.PoolMember
	for i, m := range v.Replication.Members {
		stored := v.Pool.Member(m.NodeID)
		if m.NodeID == nodeID || nodeID == "" && m.Usable && (newest == nil || stored.Newer(newest)) {
			target, newest = &v.Replication.Members[i], stored
		}
	}
	if target != nil {
		return target, nil
	}
	which := "no replica that is ready"
	if nodeID != "" {
		which = "no replica on that node"
	}
	return nil, fmt.Errorf("volume %q has %s\n  See `%s`", v.Name, which,
		wording.Command("volume status", v.Namespace, v.Name))
}

// promoted reports whether the new primary is ready.
func (m *volumeMonitor) promoted(v *api.VolumeView) (done bool, err error) {
	switch primary := primaryOf(v); {
	case primary == nil:
		return true, fmt.Errorf("volume %q is being deleted", m.name)
	case v.Pool.Current(primary):
	case primary.Confirmed() && (primary.Status.Problem != "" || primary.Status.Missing),
		v.Replication.Members[0].Cause == cause.NodeDown:
		return true, fmt.Errorf("node %s is the primary of volume %q, but is not ready: %s", v.NodeName, m.name,
			v.Replication.Members[0].Status)
	default:
		return false, nil
	}
	fmt.Fprintf(m.Out, "Volume %q is on node %s.\n", m.name, v.NodeName)
	if f := v.Pool.LastFailover; f != nil && f.To == v.NodeID {
		fmt.Fprint(m.Out, describeLoss(v))
	}
	return true, nil
}

// nodeID returns the ID of the node with a name or an ID prefix, or "" for "".
func nodeID(ctx context.Context, c *api.Client, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	n, err := c.FindNode(ctx, name, api.QueryOptions{})
	return n.ID, err
}

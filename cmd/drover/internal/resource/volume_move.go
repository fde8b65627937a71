package resource

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
)

// volumeEvery is how often a volume that is being made or moved is looked at.
const volumeEvery = 300 * time.Millisecond

func newVolumeMove(a *cli.App) *cobra.Command {
	var to string
	var detach bool
	cmd := &cobra.Command{
		Use:   "move <volume> --to <node>",
		Short: "Copy a volume to another node, and remove it from the old one",
		Long: `Copy a volume to another node, and remove it from the old one. No allocation may use it:
stop the job first, and start it again when the volume is there.

The volume belongs to the old node until the copy is complete, whatever happens
meanwhile. Move it to the node that it is on to cancel.`,
		Example: `  drover job stop db && drover volume move data --to m2 && drover job start db
  drover volume move data --to m2 --detach`,
		SuggestFor: []string{"mv", "migrate"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if to == "" {
				return errors.New("say where to: --to NODE\n  `drover node status` lists the nodes")
			}
			n, err := c.FindNode(ctx, to, api.QueryOptions{})
			if err != nil {
				return err
			}
			if _, err := c.MoveVolume(ctx, args[0], n.ID, api.WriteOptions{}); err != nil {
				return err
			}
			if detach {
				_, err := fmt.Fprintf(a.Out, "Moving volume %q to node %s.\n", args[0], n.Name)
				return err
			}
			return (&volumeFollower{App: a, c: c, name: args[0], to: n.ID}).follow(ctx)
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	cmd.Flags().StringVar(&to, "to", "", "name or ID of the node")
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, "do not follow the copy")
	_ = cmd.RegisterFlagCompletionFunc("to", completeNodeFlag(a)) // it exists
	return cmd
}

// volumeFollower tells how a volume is made or moved.
type volumeFollower struct {
	*cli.App
	c         *api.Client
	name      string
	namespace string    // "" for that of the client
	to        string    // node that it is moved to; "" where it is made
	trouble   time.Time // since when the cluster cannot be asked
	said      string
}

func (f *volumeFollower) follow(ctx context.Context) error {
	for {
		v, _, err := f.c.Volume(ctx, f.name, api.QueryOptions{Namespace: f.namespace})
		switch {
		case ctx.Err() != nil:
			_, err := fmt.Fprintf(f.Out, "Detached; it goes on. See drover volume status %s\n", f.name)
			return err
		case err == nil:
			f.trouble = time.Time{}
			if over, err := f.tell(v); over || err != nil {
				return err
			}
		case cli.IsNotFound(err), errors.Is(err, api.ErrForbidden), errors.Is(err, api.ErrInvalid):
			return err
		case f.trouble.IsZero():
			f.trouble = time.Now()
		case time.Since(f.trouble) > cli.RetryTimeout:
			return err
		}
		_ = pause.For(ctx, volumeEvery) // an end of ctx is seen above
	}
}

// tell says what is new, and whether it is over.
func (f *volumeFollower) tell(v *api.VolumeView) (over bool, err error) {
	switch {
	case v.Status == api.VolumeFailed:
		return true, fmt.Errorf("cannot create volume %q: %s\n  Try again, with another --node if you like", f.name,
			v.Problem)
	case v.Copy != nil:
		if line := "  copied" + progressOf(v); v.Copy.Total > 0 && line != f.said {
			f.said = line
			fmt.Fprintln(f.Out, line)
		}
		return false, nil
	case f.to != "" && v.NodeID != f.to:
		return true, fmt.Errorf("volume %q stays on node %s: %s", f.name, v.NodeName, v.Problem)
	}
	_, err = fmt.Fprintf(f.Out, "Volume %q is on node %s.\n", f.name, v.NodeName)
	return true, err
}

package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/wording"
)

// volumePollInterval is how often a volume is polled while it is being created or moved.
const volumePollInterval = 300 * time.Millisecond

func newVolumeMove(a *cli.App) *cobra.Command {
	var to string
	var detach bool
	cmd := &cobra.Command{
		Use:   "move <volume> --to <node>",
		Short: "Move a volume to another node",
		Long: `Move a volume and its data to another node. The volume stays on the old node until the
copy is complete, even if something fails. To cancel a move, move the volume to its
current node.

A pool volume is copied while its tasks run. They then stop for a few seconds and start
on the new node, and no write is lost. A plain directory must not be in use: stop the job
first, and start it again after the move.`,
		Example: `  drover volume move pg --to m2
  drover job stop db && drover volume move data --to m2 && drover job start db`,
		SuggestFor: []string{"mv", "migrate"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if to == "" {
				return errors.New("--to is required: specify the destination node\n  List the nodes with `drover " +
					"node status`")
			}
			n, err := c.FindNode(ctx, to, api.QueryOptions{})
			if err != nil {
				return err
			}
			before, _, err := c.Volume(ctx, args[0], api.QueryOptions{})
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
			m := &volumeMonitor{App: a, client: c, name: args[0], to: n.ID}
			if before.Pool != nil {
				return m.waitForPoolMove(ctx, before)
			}
			return m.wait(ctx)
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	cmd.Flags().StringVar(&to, "to", "", "name or ID of the destination node")
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, "return without waiting for the move to finish")
	_ = cmd.RegisterFlagCompletionFunc("to", completeNodeFlag(a)) // cannot fail: the flag is defined above
	return cmd
}

// volumeMonitor reports the progress of a volume that is being created or moved.
type volumeMonitor struct {
	*cli.App
	client       *api.Client
	name         string
	namespace    string    // "" for the client's namespace
	to           string    // destination node ID; "" if the volume is being created
	failingSince time.Time // when requests started to fail
	lastLine     string

	retryingSince time.Time // when a plugin started to fail
}

func (m *volumeMonitor) wait(ctx context.Context) error { return m.until(ctx, m.report) }

// progress prints a line unless it repeats the last one.
func (m *volumeMonitor) progress(line string) {
	if line != m.lastLine {
		m.lastLine = line
		fmt.Fprintln(m.Out, "  "+line)
	}
}

// until polls the volume until finished returns true or an error.
func (m *volumeMonitor) until(ctx context.Context, finished func(*api.VolumeView) (bool, error)) error {
	for {
		v, _, err := m.client.Volume(ctx, m.name, api.QueryOptions{Namespace: m.namespace})
		switch {
		case ctx.Err() != nil:
			_, err := fmt.Fprintf(m.Out, "Detached; the operation continues. See %s\n",
				wording.Command("volume status", cmp.Or(m.namespace, m.Namespace), m.name))
			return err
		case err == nil:
			m.failingSince = time.Time{}
			if done, err := finished(v); done || err != nil {
				return err
			}
		case cli.IsNotFound(err), errors.Is(err, api.ErrForbidden), errors.Is(err, api.ErrInvalid):
			return err
		case m.failingSince.IsZero():
			m.failingSince = time.Now()
		case time.Since(m.failingSince) > cli.RetryTimeout:
			return err
		}
		_ = pause.For(ctx, volumePollInterval) // cancellation is handled at the top of the loop
	}
}

// report prints any new progress and reports whether the operation has finished.
func (m *volumeMonitor) report(v *api.VolumeView) (done bool, err error) {
	switch {
	case v.CSI != nil:
		return m.csiReady(v)
	case v.Pool != nil:
		return m.poolCreated(v)
	case v.Network != nil:
		return true, reportNetworkVolume(m.Out, v)
	case v.Status == api.VolumeFailed:
		return true, fmt.Errorf("cannot create volume %q: %s\n  Try again, or choose another node with --node", m.name,
			v.Problem)
	case v.Copy != nil:
		if v.Copy.Total > 0 {
			m.progress("copied" + formatCopyProgress(v))
		}
		return false, nil
	case m.to != "" && v.NodeID != m.to:
		return true, fmt.Errorf("volume %q stays on node %s: %s", m.name, v.NodeName, v.Problem)
	}
	_, err = fmt.Fprintf(m.Out, "Volume %q is on node %s.\n%s", m.name, v.NodeName, describeAwaitedData(v))
	if m.to == "" && v.Type == api.VolumeTypeCreated && v.RequestedMB() > 0 {
		fmt.Fprintf(m.Err, "Warning: the volume is a plain directory, so its capacity is not enforced. For a pool "+
			"volume, node %s needs a storage pool; `drover doctor` on it checks that.\n", v.NodeName)
	}
	return true, err
}

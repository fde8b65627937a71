package volume

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

func newVolumeOrphans(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:     "orphans",
		Short:   "List deleted volumes, and other data that belongs to no volume",
		Example: "  drover volume orphans",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			images, _, err := c.OrphanedImages(ctx, api.QueryOptions{})
			if err != nil {
				return err
			}

			type image = api.OrphanedImage
			return cli.PrintList(a.Out, s, cli.List[image]{
				Items: images, Empty: "No ready node has deleted volumes or orphaned images.",
				Name: func(o image) string { return o.Name },
				Columns: []cli.Column[image]{
					{Header: "Name", Cell: func(o image) string { return o.Name }},
					{Header: "Namespace", Cell: func(o image) string { return o.Namespace }},
					{Header: "ID", Cell: func(o image) string { return fmt.Sprintf("%.8s", o.ID) }},
					{Header: "Node", Cell: func(o image) string { return o.NodeName }},
					{Header: "Role", Cell: func(o image) string { return formatRole(o.Primary) }},
					{Header: "Generation", Cell: func(o image) string { return fmt.Sprint(o.Generation) }},
					{Header: "Capacity", Cell: formatOrphanCapacity},
					{Header: "Deleted", Cell: func(o image) string { return formatDate(o.DeletedAt) }},
					{Header: "Expires", Cell: func(o image) string { return formatDate(o.ExpiresAt) }},
				},
			})
		}),
	}
	s.AddFlags(cmd)
	return cmd
}

func formatOrphanCapacity(o api.OrphanedImage) string {
	if o.CapacityMB == 0 { // a directory
		return ""
	}
	return cli.Bytes(o.CapacityMB << 20)
}

func formatDate(date int64) string {
	if date == 0 {
		return ""
	}
	return cli.Time(date)
}

func formatRole(primary bool) string {
	if primary {
		return state.PoolPrimary
	}
	return state.PoolReplica
}

func newVolumeAdopt(a *cli.App) *cobra.Command {
	var req api.VolumeAdoptRequest
	var node string
	cmd := &cobra.Command{
		Use:   "adopt <volume>",
		Short: "Bring back a deleted volume, or adopt an orphaned image",
		Long: `Create a volume from data that "drover volume orphans" lists, with its former name and
its snapshots. Start all nodes first, so that the newest copy is known. A deleted volume
also gets its settings back. If several had the name, the one that was deleted last returns.

If several nodes have a copy of a directory volume after the cluster was restored, --node
selects the one that jobs use. Its jobs restart there, and the other copies are kept.

Undoing a deletion requires the same capabilities as the deletion. Adopting other data
requires volume:write in all namespaces.`,
		Example: "  drover volume adopt pg\n  drover volume adopt --namespace shop pg --node m2",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) (err error) {
			if req.NodeID, err = nodeID(ctx, c, node); err != nil {
				return err
			}
			namespace := cmp.Or(a.CurrentNamespace(), api.DefaultNamespace)
			before, _, _ := c.OrphanedImages(ctx, api.QueryOptions{}) // only for a hint
			if _, err := c.AdoptVolume(ctx, args[0], req, api.WriteOptions{Namespace: namespace}); err != nil {
				return err
			}

			m := &volumeMonitor{App: a, client: c, name: cmp.Or(req.As, args[0]), namespace: namespace}
			if err := m.until(ctx, m.adopted); err != nil || req.ID != "" {
				return err
			}
			mentionOtherDeleted(a, namespace, args[0], before)
			return nil
		}),
	}
	cmd.Flags().StringVar(&node, "node", "", "use the copy on this node (default: the last primary)")
	cmd.Flags().StringVar(&req.ID, "id", "", "ID of the image, if several volumes had the name")
	cmd.Flags().StringVar(&req.As, "as", "", "name of the volume (default: its former name)")
	_ = cmd.RegisterFlagCompletionFunc("node", completeNodeFlag(a)) // cannot fail: the flag is defined above
	return cmd
}

// mentionOtherDeleted says which volume has returned, if several deleted ones had the name.
func mentionOtherDeleted(a *cli.App, namespace, name string, before []api.OrphanedImage) {
	same := slices.DeleteFunc(before, func(o api.OrphanedImage) bool {
		return o.Name != name || o.Namespace != namespace
	})
	same = slices.CompactFunc(same, func(x, y api.OrphanedImage) bool { return x.ID == y.ID })
	if len(same) < 2 || same[0].DeletedAt == 0 {
		return
	}

	fmt.Fprintf(a.Out, "This is the one that was deleted last, at %s.\n", cli.Time(same[0].DeletedAt))
	for _, o := range same[1:] {
		adopt := fmt.Sprintf("volume adopt --id %.8s --as %s", o.ID, wording.ShellQuote("old-"+name))
		fmt.Fprintf(a.Out, "For the one that was deleted at %s: %s\n", cli.Time(o.DeletedAt),
			wording.Command(adopt, namespace, name))
	}
}

// adopted reports whether the node uses the adopted data.
func (m *volumeMonitor) adopted(v *api.VolumeView) (done bool, err error) {
	switch {
	case v.Pool != nil:
		return m.promoted(v)
	case v.Status == api.VolumeFailed:
		return true, fmt.Errorf("cannot adopt volume %q: %s", m.name, v.Problem)
	case v.Copy != nil && v.Copy.Undelete:
		return false, nil
	}

	nodes := cmp.Or(strings.Join(v.NodeNames, ", "), v.NodeName)
	_, err = fmt.Fprintf(m.Out, "Volume %q is on node %s.\n", m.name, nodes)
	return true, err
}

func newVolumeAllowEmpty(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "allow-empty <volume>",
		Short: "Let jobs start without a volume's lost data",
		Long: `Let jobs start on an empty volume. They wait for this, or for "drover volume import", after
a volume whose data was lost has been deleted. They also wait if a node has an image of the
same name from an earlier installation, or if the volume has not been restored with the others
of its allocation. This command deletes nothing: the volume keeps its current contents.`,
		Example: "  drover volume allow-empty cache",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			how := "without its earlier data"
			if v, _, err := c.Volume(ctx, args[0], api.QueryOptions{}); err == nil && !v.AwaitsData {
				how = "with its current contents"
			}

			if _, err := c.AllowEmptyVolume(ctx, args[0], api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Jobs may use volume %q %s.\n", args[0], how)
			return err
		}),
		ValidArgsFunction: completeVolumes(a),
	}
}

// describeAwaitedData returns lines that say how the jobs of a volume get its data, or "" if they are not waiting.
func describeAwaitedData(v *api.VolumeView) string {
	if !v.AwaitsData && v.RestoreCommand != "" {
		return "No job can use it. Unless its data can be recovered otherwise, restore it:\n  " +
			v.RestoreCommand + "\n"
	}
	if !v.AwaitsData {
		return ""
	}

	command := func(verb string) string { return wording.Command("volume "+verb, v.Namespace, v.Name) }
	text := "Its former data was lost, so no job may use it yet.\n  To import a backup: " + command("import") + " FILE"
	if v.RestoreCommand != "" {
		text += "\n  To restore its off-site backup: " + v.RestoreCommand
	}
	if v.Unfilled {
		text = "It has not been filled, so no job may use it yet.\n  To fill it, repeat `drover apply`."
	}
	if v.Pool != nil && v.Pool.ImageFound {
		text = "A node has data of this name from an earlier installation.\n  To use it: " + command("adopt")
	}
	return text + "\n  To start without the data: " + command("allow-empty") + "\n"
}

func formatStatus(v *api.VolumeView) string {
	if v.AwaitsData {
		return "waiting for data"
	}
	return v.Status
}

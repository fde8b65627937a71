package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
)

// newVolumeSnapshot returns the `volume snapshot` command. With a volume instead of a subcommand, it is
// `volume snapshot create`.
func newVolumeSnapshot(a *cli.App) *cobra.Command {
	cmd := newSnapshotCreate(a)
	cmd.Use, cmd.Short = "snapshot <volume> [name]", "Take, list and delete snapshots"
	cmd.Example = "  drover volume snapshot pg\n  drover volume snapshot list pg\n  drover volume snapshot delete pg " +
		"before-upgrade"
	cmd.SuggestFor = []string{"snapshots", "snap"}
	cmd.AddCommand(newSnapshotCreate(a), newSnapshotList(a), newSnapshotDelete(a))
	return cmd
}

func newSnapshotCreate(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:   "create <volume> [name]",
		Short: "Take a snapshot of a volume",
		Long: `Take a snapshot of a volume, which may be in use. It holds what a power failure at this
moment would leave on disk, from which databases recover. The snapshot is kept until you
delete it. It is not a backup: use "drover volume export" for that.`,
		Example:           "  drover volume snapshot create pg\n  drover volume snapshot create pg before-upgrade",
		Args:              cli.RangeArgs(1, 2),
		ValidArgsFunction: completeVolumes(a),
	}
	secrets, parameters := addSecretFlag(cmd), addPairsFlag(cmd, "parameter", "parameter for the CSI plugin")
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		if v := findCSIVolume(ctx, c, args[0]); v != nil {
			secret, secretErr := secrets()
			parameter, parameterErr := parameters()
			if err := errs.First(secretErr, parameterErr); err != nil {
				return err
			}
			return createCSISnapshot(ctx, a, c, s, v,
				api.CSISnapshot{Name: optionalArg(args, 1), Secrets: secret, Parameters: parameter})
		}
		taken, err := c.CreateVolumeSnapshot(ctx, args[0], optionalArg(args, 1), api.WriteOptions{})
		if err != nil {
			return err
		}
		return s.PrintNamed(a.Out, taken, taken.Name, func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "Took snapshot %q of volume %q.\n", taken.Name, args[0])
			return err
		})
	})
	s.AddFlags(cmd)
	return cmd
}

func optionalArg(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

func newSnapshotList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	cmd := &cobra.Command{
		Use:               "list [volume]",
		Short:             "List the snapshots of a volume",
		Example:           "  drover volume snapshot list pg\n  drover volume snapshot list --plugin ebs",
		SuggestFor:        []string{"ls"},
		Args:              cli.RangeArgs(0, 1),
		ValidArgsFunction: completeVolumes(a),
	}
	secrets := addSecretFlag(cmd)
	plugin := cmd.Flags().String("plugin", "", "list the snapshots of this CSI plugin instead")
	cmd.RunE = a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
		secret, err := secrets()
		switch {
		case err != nil:
			return err
		case (*plugin == "") == (len(args) == 0):
			return errors.New("specify either a volume or --plugin\n  List the volumes with `drover volume list`")
		case *plugin != "":
			return listCSISnapshots(ctx, a, c, s, api.CSISnapshot{PluginID: *plugin, Secrets: secret},
				api.QueryOptions{})
		}
		if v := findCSIVolume(ctx, c, args[0]); v != nil {
			return listCSISnapshots(ctx, a, c, s, api.CSISnapshot{SourceVolumeID: v.Name, Secrets: secret},
				api.QueryOptions{Namespace: v.Namespace})
		}
		return listSnapshots(ctx, a, c, s, args[0])
	})
	s.AddFlags(cmd)
	return cmd
}

func listSnapshots(ctx context.Context, a *cli.App, c *api.Client, s cli.Output, volume string) error {
	list, err := c.VolumeSnapshots(ctx, volume, api.QueryOptions{})
	if err != nil {
		return err
	}
	empty := "No snapshots. Take one with: " + wording.Command("volume snapshot", a.Namespace, volume)
	for _, warning := range list.Warnings {
		fmt.Fprintf(a.Err, "Warning: the list may be incomplete: %s\n", warning)
		empty = "No snapshots on the nodes that responded."
	}
	return cli.PrintList(a.Out, s, cli.List[api.VolumeSnapshot]{
		Items: list.Snapshots, Empty: empty, Name: func(s api.VolumeSnapshot) string { return s.Name },
		Columns: []cli.Column[api.VolumeSnapshot]{
			{Header: "Name", Cell: func(s api.VolumeSnapshot) string { return s.Name }},
			{Header: "Kind", Cell: func(s api.VolumeSnapshot) string { return s.Kind }},
			{Header: "Taken", Cell: func(s api.VolumeSnapshot) string { return cli.Time(s.Time) }},
			{Header: "Size", Cell: func(s api.VolumeSnapshot) string { return cli.Bytes(s.UsedBytes) }},
			{Header: "Nodes", Cell: func(s api.VolumeSnapshot) string { return strings.Join(s.NodeNames, ", ") }},
		},
	})
}

// snapshotFlags are the flags of the commands that destroy data and name a snapshot.
type snapshotFlags struct {
	node string
	yes  bool
}

func (f *snapshotFlags) add(a *cli.App, cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.node, "node", "", "use only the snapshot on this node")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "skip the confirmation prompt")
	_ = cmd.RegisterFlagCompletionFunc("node", completeNodeFlag(a)) // cannot fail: the flag is defined above
	cmd.ValidArgsFunction = completeSnapshots(a)
}

// request asks for confirmation, and returns the request for a snapshot.
func (f *snapshotFlags) request(ctx context.Context, a *cli.App, c *api.Client,
	name, question string) (api.VolumeSnapshotRequest, error) {
	id, err := nodeID(ctx, c, f.node)
	if err == nil && !f.yes {
		err = a.Confirm(question)
	}
	return api.VolumeSnapshotRequest{Name: name, NodeID: id}, err
}

func newSnapshotDelete(a *cli.App) *cobra.Command {
	var flags snapshotFlags
	var secrets func() (map[string]string, error)
	cmd := &cobra.Command{
		Use:        "delete <volume> <snapshot>",
		Short:      "Delete a snapshot",
		Long:       "Delete a snapshot. For a CSI snapshot, give its volume or its plugin, and the snapshot's ID.",
		Example:    "  drover volume snapshot delete pg before-upgrade",
		SuggestFor: []string{"rm", "remove"},
		Args:       cli.RangeArgs(2, 2),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			req, err := flags.request(ctx, a, c, args[1], fmt.Sprintf("Delete snapshot %q of volume %q?", args[1],
				args[0]))
			if err != nil {
				return err
			}
			secret, err := secrets()
			if err != nil {
				return err
			}
			if plugin := snapshotPlugin(ctx, c, args[0]); plugin != "" {
				return deleteCSISnapshot(ctx, a, c, api.CSISnapshot{PluginID: plugin, ID: args[1], Secrets: secret})
			}
			deleted, err := c.DeleteVolumeSnapshot(ctx, args[0], req, api.WriteOptions{})
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "Deleted snapshot %q from %s.\n", args[1], cli.Join(deleted.NodeNames))
			return err
		}),
	}
	flags.add(a, cmd)
	secrets = addSecretFlag(cmd)
	return cmd
}

func newVolumeRestore(a *cli.App) *cobra.Command {
	var flags snapshotFlags
	var stopJobs, cancel bool
	cmd := &cobra.Command{
		Use:   "restore <volume> <snapshot>",
		Short: "Restore a pool volume from a snapshot",
		Long: `Replace the contents of a pool volume with one of its snapshots, which may be on any of
its nodes. The volume must be unused, unless --stop-jobs is set: the cluster then stops
its jobs, and starts them again afterwards.

The current contents are kept as a new snapshot, so you can undo a restore. The cluster
completes it even if the command is interrupted. The replicas follow with their next
transfer.

If an allocation writes to several pool volumes, --stop-jobs restores all of them.
Otherwise restore the same snapshot of each. Its job waits until then.

--cancel gives up a restore that is stuck, including that of "drover job revert --data".`,
		Example:    "  drover volume restore pg before-upgrade --stop-jobs\n  drover volume restore pg --cancel",
		SuggestFor: []string{"rollback", "revert"},
		Args: func(cmd *cobra.Command, args []string) error {
			if cancel {
				return cli.RangeArgs(1, 1)(cmd, args)
			}
			return cli.RangeArgs(2, 2)(cmd, args)
		},
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if cancel {
				return cancelRestore(ctx, a, c, args[0])
			}

			question := fmt.Sprintf("Replace the contents of volume %q with snapshot %q? They are kept as a new "+
				"snapshot.", args[0], args[1])
			if stopJobs {
				question += " Its jobs stop meanwhile, and their other pool volumes are restored too."
			}
			req, err := flags.request(ctx, a, c, args[1], question)
			if err != nil {
				return err
			}

			req.StopJobs = stopJobs
			res, err := c.RestoreVolume(ctx, args[0], req, api.WriteOptions{})
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "Restored volume %q from snapshot %q.\n%s", args[0], args[1],
				describePrevious(res))
			for line := range strings.Lines(res.Warning) {
				fmt.Fprintf(a.Err, "Warning: %s.\n", strings.TrimSpace(line))
			}
			return err
		}),
	}
	flags.add(a, cmd)
	cmd.Flags().BoolVar(&stopJobs, "stop-jobs", false, "stop the jobs that use the volume, and start them afterwards")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the volume's restore instead")
	return cmd
}

func cancelRestore(ctx context.Context, a *cli.App, c *api.Client, volume string) error {
	r, err := c.CancelSnapshotRestore(ctx, volume, api.WriteOptions{})
	if err != nil {
		return err
	}

	fmt.Fprintln(a.Out, "Canceled the restore.")
	for _, v := range r.Volumes {
		if !r.Undecided {
			fmt.Fprintf(a.Out, "Volume %q has not changed.\n", v.Name)
			continue
		}
		repeat := cmp.Or(cli.OneLine(r.Repeat), wording.Command("volume restore", v.Namespace, v.Name, v.Snapshot))
		fmt.Fprintf(a.Out, "Volume %q may have been restored, and then has its previous contents in snapshot %q. Its "+
			"jobs wait until you run `%s`, or accept its contents with: %s\n", v.Name, r.Previous, repeat,
			wording.Command("volume allow-empty", v.Namespace, v.Name))
	}
	return nil
}

func describePrevious(res *api.VolumeReplaced) string {
	if res.Previous == "" {
		return ""
	}
	return fmt.Sprintf("Its previous contents are in snapshot %q.\n", res.Previous)
}

// completeSnapshots completes a volume and then one of its snapshots.
func completeSnapshots(a *cli.App) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
		if len(args) != 1 {
			return completeVolumes(a)(cmd, args, word)
		}
		return a.Complete(cmd, nil, func(ctx context.Context, c *api.Client) (out []string, err error) {
			list, err := c.VolumeSnapshots(ctx, args[0], api.QueryOptions{})
			if err != nil {
				return nil, err
			}
			for _, s := range list.Snapshots {
				out = cli.AppendCompletion(out, word, s.Name, cli.Time(s.Time))
			}
			return out, nil
		})
	}
}

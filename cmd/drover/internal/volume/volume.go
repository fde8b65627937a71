package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/job"
	"github.com/drover-io/drover/internal/wording"
)

// NewCommand returns the `volume` command.
func NewCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("volume", "Manage volumes, their snapshots and replicas",
		"  drover volume create data --replicas 1\n  drover volume snapshot data\n  drover volume "+
			"move data --to m2",
		newVolumeCreate(a),
		newVolumeList(a),
		newVolumeStatus(a),
		newVolumeUpdate(a),
		newVolumeSnapshot(a),
		newVolumeRestore(a),
		newVolumeExport(a),
		newVolumeImport(a),
		newVolumeMove(a),
		newVolumeFailover(a),
		newVolumeOrphans(a),
		newVolumeAdopt(a),
		newVolumeAllowEmpty(a),
		newVolumeDisk(a),
		newVolumeConvert(a),
		newVolumeRegister(a),
		newVolumeDeregister(a),
		newVolumeDetach(a),
		newVolumeShare(a),
		newVolumeAssign(a),
		newVolumeDelete(a),
	), "volumes", "vol")
}

func newVolumeList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	var only volumeFilter
	cmd := &cobra.Command{
		Use:        "list",
		Short:      "List volumes",
		Example:    "  drover volume list\n  drover volume list -o name",
		SuggestFor: []string{"ls", "get"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			return listVolumes(ctx, a, c, s, r, only)
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	only.addFlags(cmd)
	r.AddFilterFlags(cmd)
	return cmd
}

// volumeFilter holds Nomad's flags that narrow the list of volumes.
type volumeFilter struct{ kind, plugin string }

func (f *volumeFilter) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.kind, "type", "", "list only volumes of this type; host means all on nodes' disks")
	cmd.Flags().StringVar(&f.plugin, "plugin-id", "", "list only the volumes of this CSI plugin")
}

func (f volumeFilter) excludes(v api.VolumeView) bool {
	return f.kind != "" && f.kind != v.Type && (f.kind != api.VolumeTypeHost || v.Remote()) ||
		f.plugin != "" && (v.CSI == nil || v.CSI.PluginID != f.plugin)
}

func listVolumes(ctx context.Context, a *cli.App, c *api.Client, s cli.Output, r *cli.Query, only volumeFilter) error {
	volumes, err := cli.FetchAll(ctx, r, r.ListOptions(), c.Volumes)
	if err != nil {
		return err
	}
	return cli.PrintList(a.Out, s, cli.List[api.VolumeView]{
		Items: slices.DeleteFunc(volumes, only.excludes),
		Empty: "No volumes. Create one with: drover volume create data",
		Name:  func(v api.VolumeView) string { return v.Name },
		Columns: []cli.Column[api.VolumeView]{
			{Header: "Name", Cell: func(v api.VolumeView) string { return v.Name }},
			{Header: "Node", Cell: func(v api.VolumeView) string { return formatVolumeNodes(&v) }},
			{Header: "Status", Cell: func(v api.VolumeView) string { return formatStatus(&v) }},
			{Header: "Used By", Cell: func(v api.VolumeView) string {
				return cli.OrDash(strings.Join(volumeUsers(&v), ", "))
			}},
			{Header: "Namespace", Cell: func(v api.VolumeView) string { return formatVolumeOwner(&v) }},
			{Header: "Type", Cell: func(v api.VolumeView) string { return cli.OrDash(v.Type) }},
			{Header: "Capacity", Cell: formatListCapacity},
			{Header: "Replicas", Cell: func(v api.VolumeView) string {
				if v.Replication == nil {
					return "-"
				}
				return fmt.Sprintf("%d/%d", v.Replication.Verified, v.Pool.Policy.Replicas)
			}},
		},
	})
}

// formatListCapacity returns the capacity of a volume that cannot outgrow it.
func formatListCapacity(v api.VolumeView) string {
	switch {
	case v.Pool != nil:
		return cli.Bytes(v.Pool.CapacityMB << 20)
	case v.CSI != nil && v.Capacity > 0:
		return cli.Bytes(v.Capacity)
	}
	return "-"
}

func formatVolumeNodes(v *api.VolumeView) string {
	return cli.OrDash(cmp.Or(v.NodeName, strings.Join(v.NodeNames, ", ")))
}

func formatVolumeOwner(v *api.VolumeView) string {
	switch {
	case v.Unclaimed:
		return cli.OrDash(v.Namespace) + " (unclaimed)"
	case len(v.SharedWith) > 0:
		return v.Namespace + " (shared with " + strings.Join(v.SharedWith, ", ") + ")"
	}
	return cli.OrDash(v.Namespace)
}

func volumeUsers(v *api.VolumeView) (names []string) {
	for _, u := range v.Allocations {
		if job.IsUnconfirmed(u.ClientStatus) {
			u.Name += " (" + u.ClientStatus + ")"
		}
		names = append(names, u.Name)
	}
	return names
}

func newVolumeStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Name"}
	r := &cli.Query{App: a}
	var only volumeFilter
	cmd := &cobra.Command{
		Use:        "status [volume]",
		Short:      "List volumes, or show the status of one volume",
		Example:    "  drover volume status\n  drover volume status data",
		SuggestFor: []string{"info", "describe", "inspect", "show"},
		Args:       cli.RangeArgs(0, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if len(args) == 0 {
				return listVolumes(ctx, a, c, s, r, only)
			}
			v, err := cli.FetchOne(ctx, r, api.QueryOptions{}, args[0], c.Volume)
			if err != nil {
				return err
			}
			return s.PrintNamed(a.Out, v, v.Name, func(w io.Writer) error { return writeVolume(w, v) })
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	only.addFlags(cmd)
	return cmd
}

func writeVolume(w io.Writer, v *api.VolumeView) error {
	status := formatStatus(v)
	if v.Status == api.VolumeMoving {
		status += " to " + v.MovingTo + formatCopyProgress(v)
	}
	fields := []string{"Name", v.Name, "Namespace", formatVolumeOwner(v), "Type", cli.OrDash(v.Type),
		"Status", status}
	k := kindOf(v.Type)
	if k.fields != nil {
		fields = append(fields, k.fields(v)...)
	}
	fields = append(fields, "Access Modes", cli.OrDash(strings.Join(v.AccessModes, ", ")),
		"Used By", cli.OrDash(strings.Join(volumeUsers(v), ", ")))
	if err := cli.WriteKeyValues(w, fields...); err != nil {
		return err
	}

	if text := describeAwaitedData(v); text != "" {
		fmt.Fprint(w, "\n", text)
	}
	if k.sections == nil {
		return nil
	}
	return k.sections(w, v)
}

// formatCopyProgress returns the progress of a volume's move, or "" if it is unknown.
func formatCopyProgress(v *api.VolumeView) string {
	if v.Pool != nil && v.Pool.Move != nil {
		return ", " + formatPoolMove(v)
	}
	if v.Copy == nil || v.Copy.Total == 0 {
		return ""
	}
	return fmt.Sprintf(": %s of %s", cli.Bytes(v.Copy.Copied), cli.Bytes(v.Copy.Total))
}

func newVolumeDelete(a *cli.App) *cobra.Command {
	var force, yes bool
	var secrets func() (map[string]string, error)
	cmd := &cobra.Command{
		Use:   "delete <volume>",
		Short: "Delete a volume and its data",
		Long: `Delete a volume, which must not be in use by any allocation. Its nodes keep its data and
snapshots for seven days, or until they need the space. Until then, "drover volume adopt"
brings it back. The files of a network share stay on its server. Deleting a CSI volume
cannot be undone.

If the volume's node is permanently lost, use --force. If that node ever returns, the
data is still on it, in the directory that "drover volume status" shows now. The volume's jobs
wait for "drover volume import" or "drover volume allow-empty".`,
		Example:    "  drover volume delete data\n  drover volume delete --force data",
		SuggestFor: []string{"rm", "remove"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if !yes {
				if err := a.Confirm(deleteQuestion(ctx, c, args[0])); err != nil {
					return err
				}
			}
			extra, err := secrets()
			if err != nil {
				return err
			}
			if v := findCSIVolume(ctx, c, args[0]); v != nil {
				return deleteCSIVolume(ctx, a, c, v, extra)
			}
			return deleteVolume(ctx, a, c, args[0], force)
		}),
		ValidArgsFunction: completeVolumes(a),
	}
	secrets = addSecretFlag(cmd)
	cli.AddIgnoredFlags(cmd.Flags(), "type")
	cmd.Flags().BoolVar(&force, "force", false, "delete the volume even if its node is permanently lost")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return cmd
}

// deleteWait is how long `volume delete` waits for nodes to remove the data. One with a replica may be down.
const deleteWait = 30 * time.Second

// deleteVolume deletes a volume, and waits until its name is free.
func deleteVolume(ctx context.Context, a *cli.App, c *api.Client, name string, force bool) error {
	m := &volumeMonitor{App: a, client: c, name: name}
	canUndo := false
	if v, _, err := c.Volume(ctx, name, api.QueryOptions{}); err == nil { // the deletion reports the error
		m.namespace, canUndo = v.Namespace, v.CanUndoDelete
	}
	if _, err := c.DeleteVolume(ctx, name, force, api.WriteOptions{}); err != nil {
		return err
	}

	deadline := time.Now().Add(deleteWait)
	err := m.until(ctx, func(v *api.VolumeView) (bool, error) {
		if !v.Deleted { // a job has created it again
			return true, api.ErrNotFound
		}
		if time.Now().Before(deadline) {
			return false, nil
		}
		_, err := fmt.Fprintf(a.Out, "Volume %q is being deleted; a node has not removed its data yet. See %s\n", name,
			wording.Command("volume status", m.namespace, name))
		return true, err
	})
	if errors.Is(err, api.ErrNotFound) {
		_, err = fmt.Fprintf(a.Out, "Deleted volume %q.\n", name)
	}
	if err == nil && canUndo {
		_, err = fmt.Fprintf(a.Out, "To undo that within seven days, unless its space is needed: %s\n",
			wording.Command("volume adopt", m.namespace, name))
	}
	return err
}

// deleteQuestion returns the confirmation prompt of `volume delete`.
func deleteQuestion(ctx context.Context, c *api.Client, name string) string {
	switch v, _, err := c.Volume(ctx, name, api.QueryOptions{}); {
	case err == nil && v.Network != nil:
		return fmt.Sprintf("Delete volume %q? Its files stay at %s.", name, v.Network.Source)
	case err == nil && v.CanUndoDelete:
		return fmt.Sprintf("Delete volume %q? Its data is kept for seven days, or until the space is needed.", name)
	}
	return fmt.Sprintf("Delete volume %q and its data permanently, including all snapshots and replicas?", name)
}

func completeVolumes(a *cli.App) cobra.CompletionFunc {
	return cli.CompleteList(a, (*api.Client).Volumes, func(v api.VolumeView) string {
		return v.Name + "\t" + v.NodeName + " " + v.Status
	})
}

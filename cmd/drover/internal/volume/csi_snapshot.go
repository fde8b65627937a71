package volume

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// maxSnapshotPages ends the listing of a plugin that never stops returning a next page.
const maxSnapshotPages = 10_000

func createCSISnapshot(ctx context.Context, a *cli.App, c *api.Client, out cli.Output, v *api.VolumeView,
	s api.CSISnapshot) error {
	s.SourceVolumeID = v.Name
	list, err := c.CreateCSISnapshot(ctx, s, api.WriteOptions{Namespace: v.Namespace})
	if err != nil {
		return err
	}
	taken := list.Snapshots[0]
	return out.PrintNamed(a.Out, taken, taken.ID, func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "Took snapshot %q of volume %q. Its ID is %s.\n", taken.Name, v.Name, taken.ID)
		if !taken.IsReady {
			fmt.Fprintln(w, "The storage system is still processing it. See drover volume snapshot list",
				v.CommandArgument())
		}
		return err
	})
}

// listCSISnapshots lists the snapshots of s.SourceVolumeID or s.PluginID.
func listCSISnapshots(ctx context.Context, a *cli.App, c *api.Client, out cli.Output, s api.CSISnapshot,
	q api.QueryOptions) error {
	all := []api.CSISnapshot{}
	for range maxSnapshotPages {
		list, err := c.CSISnapshots(ctx, s, q)
		if err != nil {
			return err
		}
		all, q.NextToken = append(all, list.Snapshots...), list.NextToken
		if q.NextToken == "" {
			return cli.PrintList(a.Out, out, csiSnapshotList(all))
		}
	}
	return fmt.Errorf("the plugin has returned more than %d pages of snapshots", maxSnapshotPages)
}

func csiSnapshotList(all []api.CSISnapshot) cli.List[api.CSISnapshot] {
	return cli.List[api.CSISnapshot]{
		Items: all, Empty: "No snapshots.", Name: func(s api.CSISnapshot) string { return s.ID },
		Columns: []cli.Column[api.CSISnapshot]{
			{Header: "ID", Cell: func(s api.CSISnapshot) string { return s.ID }},
			{Header: "Volume", Cell: func(s api.CSISnapshot) string { return cli.OrDash(s.SourceVolumeID) }},
			{Header: "External ID", Cell: func(s api.CSISnapshot) string { return s.ExternalSourceVolumeID }},
			{Header: "Taken", Cell: func(s api.CSISnapshot) string {
				return cli.Time(s.CreateTime * int64(time.Second))
			}},
			{Header: "Size", Cell: func(s api.CSISnapshot) string { return cli.Bytes(s.SizeBytes) }},
			{Header: "Ready", Cell: func(s api.CSISnapshot) string { return cli.YesNo(s.IsReady) }},
		},
	}
}

// snapshotPlugin returns the plugin that the first argument of `volume snapshot delete` stands for: that of a CSI
// volume or, as in Nomad, a plugin's ID. It returns "" for a volume of another type.
func snapshotPlugin(ctx context.Context, c *api.Client, arg string) string {
	v, _, err := c.Volume(ctx, arg, api.QueryOptions{})
	if err == nil && v.CSI != nil {
		return v.CSI.PluginID
	}
	if cli.IsNotFound(err) {
		if p, _, err := c.CSIPlugin(ctx, arg, api.QueryOptions{}); err == nil {
			return p.ID
		}
	}
	return ""
}

func deleteCSISnapshot(ctx context.Context, a *cli.App, c *api.Client, s api.CSISnapshot) error {
	done, err := c.DeleteCSISnapshot(ctx, s, api.WriteOptions{})
	if err != nil {
		return err
	}
	if done.Unconfirmed != "" {
		_, err = fmt.Fprintf(a.Out, "Snapshot %s: %s.\n", s.ID, done.Unconfirmed)
		return err
	}

	// A plugin reports success for an ID that it does not know.
	_, err = fmt.Fprintf(a.Out, "Plugin %s no longer has a snapshot with the ID %s.\n", s.PluginID, s.ID)
	return err
}

package volume

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// diskFlags holds the flags of the `volume disk` commands.
type diskFlags struct {
	*cli.App
	snapshot string
	repair   bool
	output   cli.Output
}

func newVolumeDisk(a *cli.App) *cobra.Command {
	d := &diskFlags{App: a, output: cli.Output{ExampleField: "Name"}}
	list := &cobra.Command{
		Use:   "list <directory>",
		Short: "List the volumes on a pool disk",
		Long: `List the volumes in a storage pool on this machine, and their snapshots. The directory is
the agent's storage_pool path, or its data directory. Run it as root; no cluster is needed.`,
		Example: "  drover volume disk list /mnt/volumes",
		Args:    cli.RangeArgs(1, 1),
	}
	d.output.AddFlags(list)

	check := &cobra.Command{
		Use:   "check <directory> [volume]",
		Short: "Check the volumes on a pool disk",
		Long: `Check the file system of one or all volumes with e2fsck, and read every file. The images do
not change. The exit code is 1 if one has errors.`,
		Example: "  drover volume disk check /mnt/volumes",
		Args:    cli.RangeArgs(1, 2),
	}
	check.Flags().StringVar(&d.snapshot, "snapshot", "", "check this snapshot instead of the newest data")

	export := &cobra.Command{
		Use:   "export <directory> <volume> [file]",
		Short: "Write a volume on a pool disk as a tar archive",
		Long: `Check a volume, and write its files as "drover volume export" does. Select it by name or
by ID. Its image does not change.`,
		Example: "  drover volume disk export /mnt/volumes pg pg.tar.zst",
		Args:    cli.RangeArgs(2, 3),
	}
	export.Flags().StringVar(&d.snapshot, "snapshot", "", "export this snapshot instead of the newest data")
	export.Flags().BoolVar(&d.repair, "repair", false, "export what e2fsck can recover from a damaged volume")

	d.setRun(list, check, export)
	return cli.NewGroupCommand("disk", "Read the volumes on a pool disk without a cluster",
		list.Example+"\n"+export.Example, list, check, export)
}

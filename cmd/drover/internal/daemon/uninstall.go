package daemon

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// uninstallOptions holds the flags of `drover uninstall`.
type uninstallOptions struct {
	dryRun, deleteData, yes, force bool
	dataDir                        string
	out                            cli.Output
}

// NewUninstallCommand returns the `uninstall` command.
func NewUninstallCommand(a *cli.App) *cobra.Command {
	u := uninstallOptions{out: cli.Output{ExampleField: "Name"}}
	cmd := &cobra.Command{
		Use:   "uninstall",
		Short: "Remove Drover from this machine",
		Long: `List everything that Drover has created on this machine and, after confirmation,
remove it: tasks, images, the network and the service. Without --force, the command
refuses to run while tasks are running. It fails if anything cannot be removed.

The data directory, with its volumes and the node's identity, and your contexts are
kept, unless you pass --delete-data. That cannot be undone.

Remove the node from its cluster first with "drover node remove NAME". Files that
belong to the Debian package are kept; remove them with "apt purge drover".`,
		Example:     "  drover uninstall --dry-run\n  drover uninstall --delete-data",
		Annotations: map[string]string{cli.AnnotationOffline: "true"},
		Args:        cli.RangeArgs(0, 0),
		RunE:        func(cmd *cobra.Command, _ []string) error { return u.run(cmd.Context(), a) },
	}
	fs := cmd.Flags()
	fs.BoolVar(&u.dryRun, "dry-run", false, "list what would be removed and exit")
	fs.BoolVar(&u.deleteData, "delete-data", false,
		"also delete the data directory, with all volumes and the node's identity, and saved contexts")
	fs.Bool("keep-data", true, "keep the data directory (the default)")
	_ = fs.MarkHidden("keep-data") // cannot fail: the flag is defined above
	cmd.MarkFlagsMutuallyExclusive("keep-data", "delete-data")
	fs.BoolVarP(&u.yes, "yes", "y", false, "skip the confirmation prompt")
	fs.BoolVar(&u.force, "force", false, "stop running tasks")
	fs.StringVar(&u.dataDir, "data-dir", "", "data `directory` (default: the service's, or "+cli.DefaultDataDir+")")
	u.out.AddFlags(cmd)
	return cmd
}

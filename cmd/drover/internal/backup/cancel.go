package backup

import (
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newCancel(a *cli.App) *cobra.Command {
	done := func(*api.BackupStatus) string { return "Canceled the running operation." }
	return withChange(a, (*api.Client).CancelBackup, done, &cobra.Command{
		Use:   "cancel",
		Short: "Cancel the running backup",
		Long: `Cancel the running backup, verification or pruning. Earlier backups are not affected.
A canceled scheduled backup starts again one interval later. The exit code is 1 if
nothing is running.`,
		Example:    "  drover backup cancel",
		SuggestFor: []string{"abort", "kill"},
	})
}

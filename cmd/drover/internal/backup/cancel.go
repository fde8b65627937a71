package backup

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func newCancel(a *cli.App) *cobra.Command {
	done := func(*api.BackupStatus) string { return "Canceled the running operation." }
	return withChange(a, cancelBackup, done, &cobra.Command{
		Use:   "cancel",
		Short: "Cancel the running backup",
		Long: `Cancel the running backup, verification or pruning. Earlier backups are not affected.
A canceled scheduled backup starts again one interval later. The exit code is 1 if
nothing is running.`,
		Example:    "  drover backup cancel",
		SuggestFor: []string{"abort", "kill"},
	})
}

func cancelBackup(c *api.Client, ctx context.Context) (*api.BackupStatus, error) {
	status, err := c.CancelBackup(ctx)
	if errors.Is(err, &api.Error{Code: api.CodeNoRoute}) {
		return nil, api.NewError(api.CodeConflict, "upgrade the agents, or use `drover backup disable`",
			"this agent or the leader runs a version that cannot cancel backups")
	}
	return status, err
}

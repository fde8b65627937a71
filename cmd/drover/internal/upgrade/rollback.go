package upgrade

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newRollback(a *cli.App) *cobra.Command {
	var yes, detach bool
	cmd := &cobra.Command{
		Use:   "rollback",
		Short: "Return all agents to their previous version",
		Long: `Return the agents that the latest upgrade has changed to their previous binaries or
packages. Tasks keep running, and no state is lost. This works while the upgrade is
in progress, after it has failed, and until it is finalized.

The exit codes are those of "drover upgrade".`,
		Example:    "  drover upgrade rollback",
		SuggestFor: []string{"revert", "undo", "abort", "cancel"},
		Args:       cli.RangeArgs(0, 0),
		RunE: withClient(a, func(ctx context.Context, c *api.Client) error {
			return rollBack(ctx, a, c, yes, detach)
		}),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&detach, "detach", false, "return as soon as the rollback has started")
	return cmd
}

func rollBack(ctx context.Context, a *cli.App, c *api.Client, yes, detach bool) error {
	u, _, err := c.Upgrade(ctx, api.QueryOptions{})
	switch {
	case err != nil:
		return err
	case u.Status == state.UpgradeFinalized:
		return errors.New("the upgrade was finalized, so it cannot be rolled back")
	case u.Ended():
		fmt.Fprintln(a.Out, "The upgrade is already rolled back.")
		return nil
	}

	if !yes {
		question := fmt.Sprintf("Roll back the upgrade from %s? Upgraded agents restart.", cli.OneLine(u.Source))
		if err := a.Confirm(question); err != nil {
			return err
		}
	}

	if _, err := c.RollBackUpgrade(ctx, api.WriteOptions{}); err != nil {
		return err
	}
	return (&follower{app: a, client: c, rollback: true}).run(ctx, detach)
}

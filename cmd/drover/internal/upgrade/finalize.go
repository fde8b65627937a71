package upgrade

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

func newFinalize(a *cli.App) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "finalize",
		Short: "Make a complete upgrade permanent",
		Long: `Make a complete upgrade permanent. The cluster's feature level may then rise, and
nodes delete their previous binaries, so the upgrade can no longer be rolled back.`,
		Example:    "  drover upgrade finalize",
		SuggestFor: []string{"finish", "commit", "promote"},
		Args:       cli.RangeArgs(0, 0),
		RunE:       withClient(a, func(ctx context.Context, c *api.Client) error { return finalize(ctx, a, c, yes) }),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return cmd
}

func finalize(ctx context.Context, a *cli.App, c *api.Client, yes bool) error {
	u, _, err := c.Upgrade(ctx, api.QueryOptions{})
	switch {
	case err != nil:
		return err
	case u.Status == state.UpgradeFinalized:
		fmt.Fprintln(a.Out, "The upgrade is already finalized.")
		return nil
	case u.Rollback:
		return errors.New("the upgrade cannot be finalized after a rollback\n  See `drover upgrade status`")
	case u.Active():
		return errors.New("the upgrade is still in progress\n  Follow it with `drover upgrade status --watch`")
	case u.Status == state.UpgradeFailed:
		return errors.New("the upgrade has failed, so it cannot be finalized\n  " + nextSteps(u))
	}

	if names := awaitedNodes(u); names != "" {
		fmt.Fprintf(a.Err, "Warning: these nodes are unreachable and have not been upgraded yet: %s\n", names)
	}
	warnOfNamespaceChanges(ctx, a, c)
	if !yes {
		if err := a.Confirm("Finalize the upgrade? It can then no longer be rolled back."); err != nil {
			return err
		}
	}

	if _, err := c.FinalizeUpgrade(ctx, api.WriteOptions{}); err != nil {
		return err
	}
	fmt.Fprintln(a.Out, "Finalized the upgrade.")
	return awaitLevel(ctx, a, c)
}

// levelTimeout exceeds the time that gossip needs to spread the feature level of a restarted server.
const levelTimeout = time.Minute

// awaitLevel waits for the feature level to rise, so that the next command follows the new rules.
func awaitLevel(ctx context.Context, a *cli.App, c *api.Client) error {
	for deadline := time.Now().Add(levelTimeout); ; {
		info, err := c.AccessInfo(ctx)
		switch {
		case err != nil:
			fmt.Fprintf(a.Err, "Warning: the cluster's feature level is unknown: %s\n", cli.BriefError(err))
			return nil
		case info.PendingLevel == 0:
			return nil
		case time.Now().After(deadline):
			fmt.Fprintf(a.Err, "Warning: the cluster stays at feature level %d until all servers are upgraded\n",
				info.Level)
			return nil
		}

		if err := pause.For(ctx, time.Second); err != nil {
			return err
		}
	}
}

// warnOfNamespaceChanges prints the warnings of `drover health` about what the upgrade changes for namespaces.
func warnOfNamespaceChanges(ctx context.Context, a *cli.App, c *api.Client) {
	o, err := c.Overview(ctx)
	if err != nil {
		fmt.Fprintf(a.Err, "Warning: the cluster's health is unknown: %s\n", cli.BriefError(err))
		return
	}

	for _, p := range o.Warnings {
		if p.Kind == state.ProblemUpgrade && p.Subject.Type == "namespace" {
			writeWarning(a.Err, p)
		}
	}
}

package operator

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state"
)

// rekeyWait is how long a rotation waits for the leader to change the key at the backup location.
const rekeyWait = 20 * time.Second

func newRecoveryCode(a *cli.App) *cobra.Command {
	var rotate bool
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:   "recovery-code",
		Short: "Show the recovery code that decrypts snapshots",
		Long: `Show the recovery code. The cluster's keys, members and tokens are encrypted with this
code in every snapshot. If all servers are lost and you do not have the code,
variables cannot be decrypted and every node must join again.

Store the code separately from the snapshots. Together they give full access to the
cluster.`,
		Example: "  drover operator recovery-code\n  drover operator recovery-code --rotate",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			if rotate {
				if _, err := c.RotateRecoveryCode(ctx, api.WriteOptions{}); err != nil {
					return err
				}
				fmt.Fprintln(a.Err, "Existing snapshots still require the old code.")
			}
			got, err := cli.Fetch(r, api.QueryOptions{},
				func(q api.QueryOptions) (*api.RecoveryCode, api.QueryMeta, error) { return c.RecoveryCode(ctx, q) })
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(a.Out, got.Code)
			if rotate {
				fmt.Fprint(a.Err, backupCodeNote(ctx, c, rekeyWait))
			}
			return err
		}),
	}
	cmd.Flags().BoolVar(&rotate, "rotate", false, "generate a new code for future snapshots and all off-site backups")
	r.AddStaleFlag(cmd)
	cmd.MarkFlagsMutuallyExclusive("rotate", "stale")
	return cmd
}

// backupCodeNote returns the lines that say which code opens the off-site backups after a rotation.
func backupCodeNote(ctx context.Context, c *api.Client, wait time.Duration) string {
	const pending = "Off-site backups may still require the old code, and will require the new one.\n" +
		"Keep both codes while `drover health` reports that the old one has not been replaced.\n"

	status, _, err := c.BackupStatus(ctx, api.QueryOptions{})
	switch {
	case err != nil:
		return pending
	case status.Disabled:
		return "Off-site backups are disabled, so the existing ones still require the old code. Keep it.\n"
	case !status.Configured:
		return ""
	case status.Paused:
		return "Off-site backups are paused, so they require the old code until you run `drover backup resume`.\n"
	}

	lags := func(p state.Problem) bool { return p.Kind == state.ProblemBackup && p.Subject.ID == "code" }
	for deadline := time.Now().Add(wait); ; {
		health, err := c.Overview(ctx)
		if err == nil && health.More == 0 && !slices.ContainsFunc(health.Problems, lags) {
			return "All off-site backups now require the new code. Store it outside the cluster.\n"
		}
		if time.Now().After(deadline) || pause.For(ctx, time.Second/2) != nil {
			return pending
		}
	}
}

// writeLockedVariables lists the variables that could not be decrypted after a restore.
func writeLockedVariables(w io.Writer, locked []api.VariableMetadata) {
	if len(locked) > 0 {
		fmt.Fprintf(w, "%s cannot be decrypted. Restore again with --recovery-code, or write the values again:\n",
			cli.Plural(len(locked), "variable"))
	}
	for _, v := range locked {
		fmt.Fprintf(w, "  %s (namespace %s)\n", v.Path, v.Namespace)
	}
}

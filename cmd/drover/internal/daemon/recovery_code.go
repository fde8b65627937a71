package daemon

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// AddRecoveryCodeFlag registers the recovery code flag. The returned function reads the flag and falls back to the
// environment, whose value must not appear in the help.
func AddRecoveryCodeFlag(a *cli.App, cmd *cobra.Command) func() string {
	given := cmd.Flags().String("recovery-code", "",
		"recovery `code` that decrypts the snapshot's keys (default: DROVER_RECOVERY_CODE)")
	return func() string { return cmp.Or(*given, a.Getenv("DROVER_RECOVERY_CODE")) }
}

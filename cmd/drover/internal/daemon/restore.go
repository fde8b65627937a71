package daemon

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// restoreFlags are the flags of `up` that restore a cluster.
type restoreFlags struct {
	from      string
	code      func() string
	at        cli.BackupTimeFlag
	lostNodes bool
}

func (f *restoreFlags) add(a *cli.App, cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.from, "restore", "", "restore a lost cluster from this backup location or snapshot `file`")
	fs.Var(&f.at, "at", "restore the newest backup up to this time, age or backup ID")
	fs.BoolVar(&f.lostNodes, "lost-nodes", false, "declare that all earlier machines are permanently powered off")
	f.code = AddRecoveryCodeFlag(a, cmd)
}

// AddRecoveryCodeFlag registers the recovery code flag. The returned function reads the flag and falls back to the
// environment, whose value must not appear in the help.
func AddRecoveryCodeFlag(a *cli.App, cmd *cobra.Command) func() string {
	given := cmd.Flags().String("recovery-code", "",
		"recovery `code` that decrypts the snapshot's keys (default: DROVER_RECOVERY_CODE)")
	return func() string { return cmp.Or(*given, a.Getenv("DROVER_RECOVERY_CODE")) }
}

// RevokedTokensWarning returns the warning for a restore that brings back the tokens of a date, in Unix nanoseconds.
func RevokedTokensWarning(date int64) string {
	return fmt.Sprintf("Warning: tokens that were revoked since the backup of %s are valid again.\n"+
		"  List them with `drover acl token list` and `drover invite list`.\n"+
		"  Remove a user again with `drover acl token delete NAME --all`.\n"+
		"  Removed issuers and rules of single sign-on are back too. Check `drover sso list`.\n"+
		"  People can sign in here only if the redirect URL in that list reaches this cluster.\n\n",
		time.Unix(0, date).UTC().Format(time.RFC3339))
}

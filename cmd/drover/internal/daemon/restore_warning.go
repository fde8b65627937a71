package daemon

import (
	"fmt"
	"time"
)

// RevokedTokensWarning returns the warning for a restore that brings back the tokens of a date, in Unix nanoseconds.
func RevokedTokensWarning(date int64) string {
	return fmt.Sprintf("Warning: tokens that were revoked since the backup of %s are valid again.\n"+
		"  List them with `drover acl token list` and `drover invite list`.\n"+
		"  Remove a user again with `drover acl token delete NAME --all`.\n"+
		"  Removed issuers and rules of single sign-on are back too. Check `drover sso list`.\n"+
		"  People can sign in here only if the redirect URL in that list reaches this cluster.\n\n",
		time.Unix(0, date).UTC().Format(time.RFC3339))
}

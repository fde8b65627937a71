package cli

import (
	"errors"
	"strings"

	"github.com/drover-io/drover/api"
)

// IsUpgradePending reports whether the cluster rejected a request that it will support once all servers are upgraded.
// Commands that exist in older versions must keep working until then. The matched text is sent by released agents and
// must not change.
func IsUpgradePending(err error) bool {
	var e *api.Error
	return errors.As(err, &e) &&
		(e.Code == api.CodeNoRoute || e.Code == api.CodeConflict && strings.Contains(e.Message, "needs level"))
}

// IsSubmissionRejected reports whether an older server rejected a job because its source text was attached.
func IsSubmissionRejected(err error) bool {
	var e *api.Error
	return errors.As(err, &e) && e.Code == api.CodeInvalid && strings.Contains(e.Message, `"Submission"`)
}

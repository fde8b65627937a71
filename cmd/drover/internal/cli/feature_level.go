package cli

import (
	"errors"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/cause"
)

// IsUpgradePending reports whether the cluster rejected a request that it will support once all servers are upgraded.
// Commands that exist in older versions must keep working until then.
func IsUpgradePending(err error) bool {
	var e *api.Error
	if !errors.As(err, &e) {
		return false
	}

	olderAgent := e.Code == api.CodeConflict && cause.NeedsLevel(e.Message)
	return e.RequiredLevel > 0 || e.Code == api.CodeNoRoute || olderAgent
}

// IsSubmissionRejected reports whether an older server rejected a job because its source text was attached.
func IsSubmissionRejected(err error) bool {
	var e *api.Error
	return errors.As(err, &e) && e.Code == api.CodeInvalid && cause.LacksSubmissions(e.Message)
}

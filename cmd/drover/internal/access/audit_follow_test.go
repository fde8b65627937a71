package access

import (
	"testing"
	"time"

	"github.com/drover-io/drover/api"
)

func TestFollowContinuesAfterAnEntryInTheFuture(t *testing.T) {
	now := time.Now()
	req := nextAuditRequest(api.AuditRequest{Tail: 10}, []api.AuditLine{{Time: now.AddDate(1, 0, 0)}})
	if req.Since.After(now) {
		t.Errorf("the next request starts at %s", req.Since)
	}
}

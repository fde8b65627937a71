package access

import (
	"context"
	"slices"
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

func TestFollowContinuesWhileTheDateIsBehind(t *testing.T) {
	now := time.Now()
	fresh, old := api.AuditLine{Time: now.AddDate(-1, 0, 0)}, api.AuditLine{Time: now.Add(-time.Hour)}
	date, seen := fresh.Time.UnixNano(), map[api.AuditLine]bool{}
	read := func(_ context.Context, req api.AuditRequest) (*api.AuditLog, error) {
		tooOld := func(l api.AuditLine) bool { return l.Time.Before(req.Since) }
		return &api.AuditLog{Lines: slices.DeleteFunc([]api.AuditLine{fresh, old}, tooOld), Date: date}, nil
	}

	resp, err := pollAudit(t.Context(), read, api.AuditRequest{Since: now}, date, seen)
	if err != nil || !slices.Contains(resp.Lines, fresh) {
		t.Fatalf("got %v, %v", resp, err)
	}
	if seen[fresh] || !seen[old] {
		t.Errorf("these entries are hidden: %v", seen)
	}
}

package apply

import (
	"testing"

	"github.com/drover-io/drover/api"
)

func TestScheduledJobIsNotPruned(t *testing.T) {
	s := jobSet{ApplyRequest: api.ApplyRequest{Stack: "shop"}}
	s.addPruned([]api.JobListItem{{ID: "shop-report", Stack: "shop", ScheduleOf: "shop"}}, nil)
	if len(s.Stops) > 0 {
		t.Errorf("the apply stops %v", s.Stops)
	}
}

package apply

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestChecklistGetsEachUnplacedGroupOnce(t *testing.T) {
	plan := &state.PlanView{
		Groups:  []state.GroupPlan{{TaskGroup: "migrate", Unplaced: 1}},
		Outcome: &state.PlanOutcome{Unplaced: []state.GroupExplanation{{TaskGroup: "web"}, {TaskGroup: "migrate"}}},
	}
	if later := unplacedLater(&state.Job{}, plan).Groups; len(later) != 1 || later[0].TaskGroup != "web" {
		t.Errorf("got %+v, want only the group that the first step does not show", later)
	}
}

package apply

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestKillTimeoutDoesNotHideUnplacedGroups(t *testing.T) {
	t.Parallel()
	list := checklist{prerequisites: []state.Prerequisite{{Kind: "kill timeout", Jobs: []state.JobKey{{ID: "shop"}}}}}
	group := state.GroupExplanation{Unplaced: 1, Reasons: []state.Reason{{Filter: "constraint"}}}

	list.addUnplaced(&state.Explanation{JobID: "shop", Groups: []state.GroupExplanation{group}})
	if len(list.prerequisites) != 2 {
		t.Errorf("got %+v, want an entry for the group", list.prerequisites)
	}
}

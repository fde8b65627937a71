package sched

import (
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestAdviceDoesNotRecoverARemovedNode(t *testing.T) {
	for want, change := range map[string]st.Change{"recover node": st.Down("a"), "add nodes": st.Removed("a")} {
		c := st.New(t, change)
		nodes := []*candidateNode{{freeNode: freeNode{fleetNode: &fleetNode{node: c.Node("a")}}}}
		if got, _ := (statusFilter{}).rejects(nil, nodes[0])[0].remedy(nil, nodes); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	c := st.New(t, st.Removed("a"), st.Row(&state.RemovedNode{NodeID: "a"}))
	if got := c.Snapshot().PrimaryRemedy(c.Volume); !strings.HasPrefix(got, "rejoin node a") {
		t.Errorf("the remedy for a volume is %q", got)
	}
}

package upgradeleader

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestCollectedWorkerIsAwaited(t *testing.T) {
	awaited := func(c *st.Cluster) bool {
		m := machinesOf(c.Snapshot(), nil)["w"]
		return m != nil && m.Down
	}
	member := st.Row(&state.TrustedNode{NodeID: "w"})
	st.Check(t, nil, awaited, st.Cases[bool]{
		true: {"has its key": member},
		false: {
			"removed":       st.All(member, st.Row(&state.RemovedNode{NodeID: "w"})),
			"former server": st.Row(&state.TrustedNode{NodeID: "w", Server: true}),
		},
	})
}

func TestRejoinedNodeIsQueried(t *testing.T) {
	queried := func(c *st.Cluster) bool {
		controller := New(Config{Now: func() int64 { return c.Now }})
		return len(controller.orders(c.Snapshot(), map[string]*Machine{"a": {ID: "a"}})) > 0
	}
	u := &state.Upgrade{Status: state.UpgradeFinalized,
		Nodes: []state.UpgradeNode{{ID: "a", Status: state.UpgradeNodeRemoved}}}
	st.Check(t, st.Row(u), queried, st.Cases[bool]{true: {"ready": nil}, false: {"removed": st.Removed("a")}})
}

package server

import (
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestOrderSaysThatAComposeServiceHasMoved(t *testing.T) {
	compose := func(c *st.Cluster) { c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"docker_defaults": true} }
	placeOn := func(node string) st.Change {
		return func(c *st.Cluster) {
			st.Stopping(c)
			c.Alloc = c.AddAlloc(c.Job, node)
			c.Alloc.ClientStatus, c.Alloc.TaskStates = state.ClientPending, state.TaskStates{}
		}
	}
	moved := func(c *st.Cluster) bool {
		orders := runOrders{resp: &api.PollResponse{}, snap: c.Snapshot()}
		orders.add(c.Alloc)
		return orders.resp.Run[0].Moved
	}

	st.Check(t, st.NoSingleton, moved, st.Cases[bool]{
		true:  {"other node": st.All(compose, placeOn("b"))},
		false: {"same node": st.All(compose, placeOn("a")), "other job": placeOn("b")},
	})
}

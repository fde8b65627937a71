package imagevolume

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestResidentRanLast(t *testing.T) {
	stop := func(a *state.Alloc, at int64) { a.DesiredStatus, a.DesiredTime = state.DesiredStop, at }
	second := func(edit func(first, second *state.Alloc)) st.Change {
		return func(c *st.Cluster) { edit(c.Alloc, c.AddAlloc(c.Job, "b")) }
	}
	node := func(c *st.Cluster) string { return Residents(c.Snapshot(), c.Job, "main")[0].NodeID }

	st.Check(t, st.NoSingleton, node, st.Cases[string]{
		"b": {
			"moved":             second(func(a, _ *state.Alloc) { stop(a, 1) }),
			"moved and stopped": second(func(a, b *state.Alloc) { stop(a, 1); stop(b, 2) }),
		},
		"a": {
			"its node returned":         second(func(_, b *state.Alloc) { stop(b, 1) }),
			"returned, and was stopped": second(func(a, b *state.Alloc) { stop(b, 1); stop(a, 2) }),
			"the second never started": second(func(a, b *state.Alloc) {
				stop(a, 1)
				b.ClientStatus, b.TaskStates = state.ClientPending, state.TaskStates{}
			}),
		},
	})
}

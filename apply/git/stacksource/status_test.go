package stacksource

import (
	"strings"
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestCrashLoopAfterTheCommit(t *testing.T) {
	pinned := func(digit string) string { return "app:1@sha256:" + strings.Repeat(digit, 64) }
	runs := func(image string) st.Change {
		return func(c *st.Cluster) {
			c.Job.TaskGroups = job("db", image, 1).TaskGroups
			c.Alloc.ClientStatus = state.ClientPending
			c.Alloc.TaskStates = state.MakeTaskStates(map[string]state.TaskState{
				"main": {State: state.TaskPending, StartedAt: 1, Restarts: crashLoopRestarts, Failed: true},
			})
		}
	}

	crashes := func(c *st.Cluster) bool {
		applied := *c.Job
		applied.TaskGroups = job("db", pinned("a"), 1).TaskGroups
		applied.Version = c.Job.Version - 1
		m := member{id: c.Job.ID, applied: &applied, current: c.Job}
		m.change = m.describeChange(c.Snapshot())
		return m.crashes(c.Snapshot())
	}
	st.Check(t, nil, crashes, st.Cases[bool]{
		true:  {"the commit's image": runs(pinned("a")), "a newer build": runs(pinned("b"))},
		false: {"a user's change": runs("app:2")},
	})
}

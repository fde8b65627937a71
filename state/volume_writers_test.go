package state_test

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestVolumeRemembersTheWritersOfADeletedJob(t *testing.T) {
	hadOneWriter := func(c *st.Cluster) bool {
		return c.After(state.StopJob{Namespace: c.Job.Namespace, JobID: c.Job.ID, Purge: true, Time: c.Now}).
			Volume("data").HadOneWriter
	}
	replicated := func(c *st.Cluster) { c.Job.TaskGroups[0].Count = 2 }
	earlier := func(c *st.Cluster) { c.Volume.HadOneWriter = true }

	st.Check(t, st.All(st.NoSingleton, st.Stopping, st.Exited), hadOneWriter, st.Cases[bool]{
		true: {"one writer": nil, "a reader after one writer": st.All(earlier, st.ReadOnly, replicated)},
		false: {
			"replicas":                  replicated,
			"replicas after one writer": st.All(earlier, replicated),
			"a reader":                  st.ReadOnly,
			"not finalized":             func(c *st.Cluster) { c.Level = 7 },
		},
	})
}

package apiserver

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestUnlocatedVolume(t *testing.T) {
	mounts := func(volume string) st.Change {
		return func(c *st.Cluster) { c.Job.TaskGroups[0].Tasks[0].Config = map[string]any{"volumes": []any{volume}} }
	}
	neverRan := func(c *st.Cluster) { c.Delete(c.Alloc) }
	oneNode := func(c *st.Cluster) {
		c.Delete(c.Node("b"))
		c.Delete(c.Node("c"))
	}

	result := func(c *st.Cluster) string { return unlocatedVolume(c.Snapshot(), c.Job, &c.Job.TaskGroups[0]) }
	st.Check(t, mounts("files:/files"), result, st.Cases[string]{
		"files": {"never ran": neverRan},
		"": {
			"running":        nil,
			"one node":       st.All(neverRan, oneNode),
			"read-only":      st.All(neverRan, mounts("files:/files:ro")),
			"created volume": st.All(neverRan, mounts("data:/files")),
			"batch job":      st.All(neverRan, func(c *st.Cluster) { c.Job.Type = state.JobTypeBatch }),
		},
	})
}

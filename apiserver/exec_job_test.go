package apiserver

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/api"
	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func (fixtureSets) ExecJobs() map[string]fixture {
	parent := func(m *matrix) string {
		id := fmt.Sprint("copied-", m.h.agents["s1"].store.Snapshot().Index())
		m.h.must(state.RaiseLevel{Term: testTerm, Level: state.MaxLevel})
		m.h.must(state.RegisterJob{Job: testJob(id, 1)})
		return id
	}
	run := func(m *matrix) string {
		id := parent(m)
		j := m.h.agents["s1"].store.Snapshot().Job("default", id)
		m.h.must(state.StartExecJob{
			Namespace: j.Namespace, JobID: id, VersionIndex: j.JobModifyIndex, RunID: state.ExecJobID(id, "1"),
			Group: j.TaskGroups[0].Name, Task: j.TaskGroups[0].Tasks[0].Name,
		})
		return state.ExecJobID(id, "1")
	}

	body := func(*matrix) any { return api.ExecJobRequest{} }
	return map[string]fixture{
		"job.exec.start": {id: parent, unknown: api.CodeNotFound, body: body},
		"job.exec.stop":  {id: run, unknown: api.CodeNotFound},
	}
}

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

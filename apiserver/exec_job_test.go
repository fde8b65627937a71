package apiserver

import (
	"fmt"

	"github.com/drover-io/drover/api"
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

package server

import (
	"github.com/drover-io/drover/api"
)

// Logs returns the fixtures of the merged log routes.
func (fixtureSets) Logs() map[string]fixture {
	return map[string]fixture{
		"job.logs": {id: jobID, unknown: api.CodeNotFound},
		"node-protocol.logs": {as: "n1",
			body: func(m *matrix) any { return api.JobLogsRequest{Allocs: []string{m.alloc}} }},
		"node-protocol.logs.store":   {as: "n1", body: func(*matrix) any { return api.StoreLogsRequest{NodeID: "n1"} }},
		"node-protocol.logs.copies":  {as: "s1", body: func(*matrix) any { return api.LogCopiesRequest{} }},
		"node-protocol.logs.deleted": {as: "s1", body: func(*matrix) any { return api.DeletedLogs{} }},
	}
}

package apiserver

import (
	"strings"
	"testing"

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
		"node-protocol.purged":       {as: "n1", body: func(*matrix) any { return api.PurgedRequest{NodeID: "n1"} }},
	}
}

func TestGapIsMarkedOnlyInFrames(t *testing.T) {
	read := func(plain bool) string {
		var out strings.Builder
		emit := logEmitter(frameWriter{w: &out, plain: plain}, api.LogStdout)
		for _, offset := range []int64{4, 6, 11} {
			if err := emit(offset, []byte("a\n")); err != nil {
				t.Fatal(err)
			}
		}
		return out.String()
	}

	if got, want := read(true), "a\na\na\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := read(false), `"Note":"3 bytes of stdout are missing`; strings.Count(got, want) != 1 {
		t.Errorf("got %s, want one %s", got, want)
	}
}

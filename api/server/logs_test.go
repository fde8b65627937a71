package server

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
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

func TestLogTimesOfOldNodesAreApproximate(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"Alloc": "a", "Time": 1, "Line": "text"}`+"\n{}\n")
	}))
	defer node.Close()
	client, err := api.New(api.Config{Addr: node.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	for n, want := range map[*state.Node]bool{{Level: 4}: true, {Level: 5}: false} {
		n.PeerAddr = node.Listener.Addr().String()
		j := &jobLogs{req: &api.JobLogsRequest{}, nodes: client, events: make(chan logEvent, 2)}
		if err := j.read(t.Context(), &nodeLogs{node: n, retried: true}, false); err != nil || len(j.events) != 1 {
			t.Fatalf("level %d: got %d lines, %v", n.Level, len(j.events), err)
		}
		if e := <-j.events; e.line.Approximate != want {
			t.Errorf("level %d: got %+v", n.Level, e.line)
		}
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

package apiserver

import (
	"net/http"
	"strings"
	"testing"

	"github.com/drover-io/drover/state"
)

func TestCrashOutputNeedsPermission(t *testing.T) {
	runSecure(t, func(t *testing.T, h *testCluster) {
		h.token("monitor")
		for name, capabilities := range map[string][]string{"reader": nil, "submitter": {"submit-job"}} {
			rule := state.NamespaceRule{Name: "default", Access: state.AccessRead, Capabilities: capabilities}
			h.must(state.PutACLPolicy{Policy: &state.ACLPolicy{Name: name, Namespaces: []state.NamespaceRule{rule}}})
			h.token(name)
		}

		a, output := h.place("web", "c1"), []string{"s3cret"}
		crash := &state.CrashTail{Time: 1, Reason: "exit code 7", Stdout: output, Stderr: output}
		h.must(state.Report{Nodes: []state.NodeReport{{NodeID: "c1", Boot: 1, Seq: 1, Allocs: []state.AllocReport{{
			ID: a.ID, Status: state.ClientFailed,
			Tasks: map[string]state.TaskState{"server": {State: state.TaskDead, Failed: true, Crash: crash}},
		}}}}})

		for _, path := range []string{"overview?stale", "allocation/" + a.ID, "event/stream?follow=false"} {
			for _, c := range []struct {
				token string
				want  bool
			}{{"monitor", false}, {"reader", false}, {"viewer", true}, {"submitter", true}} {
				header := http.Header{"Authorization": {"Bearer " + c.token}}
				_, data := h.raw("s1:4646", "GET", "/v1/"+path, header, nil)
				body := string(data)
				if !strings.Contains(body, crash.Reason) || strings.Contains(body, output[0]) != c.want {
					t.Errorf("%s as %s: got %s", path, c.token, body)
				}
			}
		}
	})
}

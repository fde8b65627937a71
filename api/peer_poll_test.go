package api

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"github.com/drover-io/drover/state"
)

// ordersOf is the answer to a poll of a node: allocations of one group, one with a port of its own, and their job.
func ordersOf(group *state.AllocGroup, job *state.Job, node string) *PollResponse {
	at := &state.AllocNode{NodeID: node, NodeName: "name of " + node}
	return &PollResponse{
		ClusterID: "c", Index: 7, NodeName: at.NodeName, ToRun: state.Digest{}.With("a").With("b").With("c"),
		Run: []RunOrder{
			{IDs: []string{"a", "b"}, Indexes: []int{0, 1}, Alloc: &state.Alloc{
				AllocGroup: group, AllocNode: at, CreateIndex: 7, ModifyIndex: 9,
				DesiredStatus: state.DesiredRun, ClientStatus: state.ClientPending,
			}},
			{IDs: []string{"c"}, Indexes: []int{2}, Alloc: &state.Alloc{
				AllocGroup: group, AllocNode: at, CreateIndex: 7, Ports: []state.AllocPort{{Label: node,
					HostPort: 20000}},
			}},
		},
		Jobs: []*state.Job{job},
	}
}

func encoded(t *testing.T, resp *PollResponse) []byte {
	t.Helper()
	data, err := resp.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TestPollAnswer: what a node reads is what the server meant for it.
func TestPollAnswer(t *testing.T) {
	group := &state.AllocGroup{Namespace: "default", JobID: "web", TaskGroup: "g", Priority: 50}
	job := &state.Job{Namespace: "default", ID: "web", Name: "two\nlines"}
	for _, node := range []string{"n1", "n2", "n1"} {
		got, err := decodePoll(bytes.NewReader(encoded(t, ordersOf(group, job, node))), node)
		if err != nil {
			t.Fatal(err)
		}
		want := ordersOf(group, job, node)
		want.Lines = 3
		want.Run[0].Alloc.ClientStatus = ""
		want.Run[0].Alloc.ModifyIndex = 0 // not sent
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %s, want %s", node, asJSON(t, got), asJSON(t, want))
		}
		if err := got.whole(); err != nil {
			t.Error(err)
		}
	}
}

func asJSON(t *testing.T, resp *PollResponse) string {
	t.Helper()
	data, err := json.Marshal(struct {
		Head *PollResponse
		Jobs []*state.Job
		Rows []*state.Alloc
	}{resp, resp.Jobs, []*state.Alloc{resp.Run[0].Alloc, resp.Run[1].Alloc}})
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// TestCutPollAnswer: an answer of which a part is missing is none.
func TestCutPollAnswer(t *testing.T) {
	data := encoded(t, ordersOf(&state.AllocGroup{JobID: "web"}, &state.Job{ID: "web"}, "n1"))
	decode := func(data []byte) error {
		_, err := decodePoll(bytes.NewReader(data), "n1")
		return err
	}
	for n := range len(data) {
		if decode(data[:n]) == nil {
			t.Errorf("%d of %d bytes are taken for an answer", n, len(data))
		}
	}
	lines := bytes.SplitAfter(data, []byte{'\n'})
	lines[2] = []byte("{\n")
	if decode(bytes.Join(lines, nil)) == nil {
		t.Error("half a row is taken for one")
	}
	if decode(append(slices.Clone(data), "{}\n"...)) == nil {
		t.Error("a line too many is taken for none")
	}
}

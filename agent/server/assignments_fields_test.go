package server

import (
	"bytes"
	"io"
	"net/http"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/vary"
	"github.com/drover-io/drover/state"
)

// fieldsNotSent lists the fields of an allocation that a run order may lose. Every other field must reach the node.
var fieldsNotSent = []string{
	// The node reports these.
	"ClientStatus", "ClientDescription", "Health", "ReportBoot", "ReportSeq", "ClientModifyTime", "RestartTime",
	// These become entries of PollResponse.Stop and Rush.
	"DesiredStatus", "DesiredDescription", "NoShutdownDelay", "Fenced",
	// Only servers read these.
	"Migrate", "PrepareFirst", "NextAllocation", "CreateTime", "DesiredTime", "DesiredCause", "ModifyIndex",
	// The node derives these.
	"AllocNode", "Name",
}

// fixedResponse is a transport that responds to every request with the same body.
type fixedResponse struct{ body []byte }

func (f *fixedResponse) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(f.body))}, nil
}

// Each response has two allocations that were placed together and differ in one field.
func TestNodeDecodesEveryFieldOfItsAllocations(t *testing.T) {
	snap, wire := newTestStore(t).store.Snapshot(), new(fixedResponse)
	client, err := api.New(api.Config{HTTPClient: &http.Client{Transport: wire}})
	if err != nil {
		t.Fatal(err)
	}

	deliver := func(t *rapid.T, rows []*state.Alloc) (decoded []*state.Alloc) {
		orders := runOrders{resp: &api.PollResponse{NodeName: "a"}, snap: snap}
		for _, a := range rows {
			orders.add(a)
		}
		if wire.body, err = orders.resp.Encode(); err != nil {
			t.Fatal(err)
		}

		resp, err := client.NodePoll(t.Context(), &api.PollRequest{NodeID: nodeA}, false)
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range resp.Run {
			decoded = append(decoded, o.Rows()...)
		}
		return decoded
	}

	rapid.Check(t, func(t *rapid.T) {
		first := vary.Some(t, &state.Alloc{
			ID: "first", DesiredStatus: state.DesiredRun, AllocGroup: &state.AllocGroup{JobID: "web", TaskGroup: "g"},
			AllocNode: &state.AllocNode{NodeID: nodeA, NodeName: "a"},
		}, fieldsNotSent...)
		first.Name = state.CopyName(first.JobID, first.TaskGroup, first.Index)

		for _, v := range vary.Each(t, first, fieldsNotSent...) {
			second := v.Value
			second.ID, second.Name = "second", state.CopyName(second.JobID, second.TaskGroup, second.Index)

			for _, rows := range [][]*state.Alloc{{first, second}, {second, first}} {
				if got := deliver(t, rows); !reflect.DeepEqual(got, rows) {
					t.Fatalf("field %s (-server +node):\n%s", v.Field, cmp.Diff(rows, got))
				}
			}
		}
	})
}

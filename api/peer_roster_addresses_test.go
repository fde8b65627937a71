package api

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// A server of feature level 4 sends all allocations that a node lacks in one order, with the address of the first.
func TestRosterGetsEachAddressFromAnOlderServer(t *testing.T) {
	want := map[string]uint16{"a": 1, "b": 2, "c": 3}
	respond := func(req *PollRequest) *PollResponse {
		resp := &PollResponse{Index: 9, NodeStatus: state.NodeStatusReady}
		var order RunOrder
		for _, id := range slices.Sorted(maps.Keys(want)) {
			resp.ToRun = resp.ToRun.With(id)
			if slices.Contains(req.Held, HeldAlloc{ID: id, CreateIndex: 7}) {
				resp.Keep = append(resp.Keep, id)
				continue
			}
			order.IDs, order.Indexes = append(order.IDs, id), append(order.Indexes, 0)
		}
		order.Alloc = &state.Alloc{AllocGroup: new(state.AllocGroup), AllocNode: new(state.AllocNode), CreateIndex: 7,
			Slot: want[order.IDs[0]]}
		resp.Run = []RunOrder{order}
		return resp
	}

	var r Roster
	var req PollRequest
	got, now := map[string]uint16{}, time.Now()
	for range want {
		r.Ask(&req, nil, now)
		if req.Since != 0 {
			break
		}
		resp := respond(&req)
		if err := r.Hear(&req, resp, now); err != nil {
			t.Fatal(err)
		}
		for _, a := range resp.Run[0].Rows() {
			got[a.ID] = a.Slot
		}
	}

	r.Ask(&req, nil, now)
	if !maps.Equal(got, want) || req.Since != 9 {
		t.Errorf("got the slots %v and then polled since %d, want %v and 9", got, req.Since, want)
	}
}

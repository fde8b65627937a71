package apiserver

import (
	"testing"

	"github.com/drover-io/drover/state"
)

func TestEventSentence(t *testing.T) {
	alloc := func(desired, client string, change func(*state.Alloc)) state.EventPayload {
		a := &state.Alloc{AllocGroup: new(state.AllocGroup), AllocNode: new(state.AllocNode)}
		a.Name, a.NodeName = "web.app[0]", "n1"
		a.DesiredStatus, a.ClientStatus = desired, client
		if change != nil {
			change(a)
		}
		return state.EventPayload{Allocation: a}
	}
	for _, c := range []struct {
		eventType string
		payload   state.EventPayload
		want      string
	}{
		{state.EventAllocCreated, alloc(state.DesiredRun, state.ClientPending, nil), "web.app[0] was placed on n1"},
		{state.EventAllocUpdated, alloc(state.DesiredRun, state.ClientRunning, nil), "web.app[0] is running on n1"},
		{state.EventAllocUpdated, alloc(state.DesiredRun, state.ClientComplete, nil), "web.app[0] finished on n1"},
		{state.EventAllocUpdated, alloc(state.DesiredStop, state.ClientComplete, nil), "web.app[0] stopped on n1"},
		{
			state.EventAllocUpdated,
			alloc(state.DesiredRun, state.ClientFailed, func(a *state.Alloc) { a.ClientDescription = "no disk" }),
			"web.app[0] failed on n1: no disk",
		},
		{
			state.EventAllocDesired,
			alloc(state.DesiredStop, state.ClientRunning, func(a *state.Alloc) { a.DesiredDescription = "drain" }),
			"web.app[0] is stopping on n1: drain",
		},
		{
			state.EventJobRegistered, state.EventPayload{Job: &state.Job{ID: "web", Version: 3}},
			"Version 3 of job web was submitted",
		},
		{
			state.EventJobRegistered, state.EventPayload{Job: &state.Job{ID: "gc/periodic-1", ParentID: "gc"}},
			"Job gc started run periodic-1",
		},
		{
			state.EventNodeStatus, state.EventPayload{Node: &state.Node{Name: "n1", Status: state.NodeStatusDown}},
			"Node n1 is down",
		},
		{
			state.EventServiceDeregistration,
			state.EventPayload{Service: &state.ServiceRegistration{ServiceName: "api", AllocName: "web.app[0]"}},
			"web.app[0] left service api",
		},
		{
			state.EventVolumeFailover, state.EventPayload{Volume: &state.Volume{Name: "db"}},
			"Volume db failed over to a replica",
		},
	} {
		if got := eventSentence(&state.Event{Type: c.eventType, Payload: c.payload}); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

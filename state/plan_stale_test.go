package state_test

import (
	"testing"

	st "github.com/drover-io/drover/internal/testing/statetest"
	"github.com/drover-io/drover/state"
)

func TestStaleOrMalformedStopIsDropped(t *testing.T) {
	for name, edit := range map[string]func(*state.PlanRecord){
		"valid":            func(*state.PlanRecord) {},
		"job modified":     func(r *state.PlanRecord) { r.JobModifyIndex++ },
		"slot":             func(r *state.PlanRecord) { r.Index[0] = 0 },
		"extra stop":       func(r *state.PlanRecord) { r.Stop = append(r.Stop, state.StopRef{}) },
		"extra reschedule": func(r *state.PlanRecord) { r.Reschedule = make([]state.RescheduleEvent, 2) },
		"extra beside":     func(r *state.PlanRecord) { r.Beside = make([]string, 2) },
		"extra eviction":   func(r *state.PlanRecord) { r.Evict = make([][]state.StopRef, 2) },
	} {
		c := st.New(t)
		rec := state.PlanRecord{
			Namespace: c.Job.Namespace, JobID: c.Job.ID, TaskGroup: "main", Index: []int{-1}, Node: []int{-1},
			Stop: []state.StopRef{{AllocID: c.Alloc.ID, Desired: state.DesiredStop}},
		}
		edit(&rec)

		if stopped := c.After(planOf(rec)).Alloc(c.Alloc.ID).TerminalDesired(); stopped != (name == "valid") {
			t.Errorf("%s: stopped = %t", name, stopped)
		}
	}
}

func TestPlacementThatTheJobDoesNotWantIsDropped(t *testing.T) {
	for name, edit := range map[string]func(*state.PlanRecord){
		"valid":            func(*state.PlanRecord) {},
		"unknown version":  func(r *state.PlanRecord) { r.JobVersion = new(uint64(7)) },
		"canary":           func(r *state.PlanRecord) { r.Canary = true },
		"port below range": func(r *state.PlanRecord) { r.Ports[0]-- },
	} {
		c := st.New(t, st.Stateless, st.Stopping, st.Exited)
		c.Job.TaskGroups[0].Networks = []state.Network{{DynamicPorts: []state.Port{{Label: "http"}}}}
		c.Node("a").Resources.MinDynamicPort, c.Node("a").Resources.MaxDynamicPort = 20000, 20001
		rec := state.PlanRecord{
			Namespace: c.Job.Namespace, JobID: c.Job.ID, TaskGroup: "main", Index: []int{0}, Node: []int{0},
			Ports: []int{20000},
		}
		edit(&rec)

		if n := placed(c, rec, "a"); (n == 1) != (name == "valid") {
			t.Errorf("%s: placed %d allocations", name, n)
		}
	}
}

package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// served returns a job whose service has a dynamic port and a check.
func served(id string, count int) *Job {
	j := withPorts(testJob(id, count), nil, 1)
	j.TaskGroups[0].Services = []Service{{Name: "shop", Provider: "nomad", PortLabel: "da", Checks: []ServiceCheck{{
		Name: "up", Type: CheckTCP, Interval: 10 * time.Second, Timeout: time.Second,
	}}}}
	return j
}

// reportCheck reports the status of an allocation's check.
func (h *testStore) reportCheck(a *Alloc, seq uint64, task, check string) {
	h.t.Helper()
	ts := TaskState{State: task}
	if check != "" {
		ts.Checks = []CheckState{{Name: "up", Status: check, Output: "no route"}}
	}
	h.must(Report{Nodes: []NodeReport{{NodeID: a.NodeID, Boot: 1, Seq: seq, Allocs: []AllocReport{{
		ID: a.ID, Status: ClientRunning, Tasks: map[string]TaskState{"server": ts},
	}}}}})
}

// instances describes the service "shop": the ports of its ready allocations, and why the others are not ready.
func (h *testStore) instances() string {
	var out []string
	for _, o := range h.snap().Offers("default", "shop") {
		if o.Why != "" {
			out = append(out, o.Name+": "+o.Why)
		}
	}
	for _, e := range h.snap().Endpoints("default", "shop") {
		out = append(out, fmt.Sprintf("%d→%d", e.Listen, e.Port))
	}
	return strings.Join(out, "; ")
}

// TestEndpointLifecycle follows the lifecycle of a service with two allocations.
func TestEndpointLifecycle(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	h.node("n1")
	h.node("n2")
	j := h.job(served("shop", 2))
	var a, b *Alloc
	fromEvents := map[string]*ServiceRegistration{}
	cursor := h.store.EventCursor(0)
	for _, step := range []struct {
		what string
		do   func()
		want string
	}{
		{"a job alone has none", func() {}, ""},
		{"two are placed", func() {
			a = h.place(j, 0, "n1", 20001)
			b = h.place(j, 1, "n2", 20002)
		},
			"shop.web[0]: it has not started yet; shop.web[1]: it has not started yet"},
		{"one runs", func() { h.reportCheck(a, 1, TaskRunning, "") },
			`shop.web[0]: its check "up" has no result yet; shop.web[1]: it has not started yet`},
		{"its check passes", func() { h.reportCheck(a, 2, TaskRunning, CheckPassing) },
			"shop.web[1]: it has not started yet; 80→20001"},
		{"both pass", func() { h.reportCheck(b, 1, TaskRunning, CheckPassing) }, "80→20001; 80→20002"},
		{"a warning counts as ready", func() { h.reportCheck(b, 2, TaskRunning, CheckWarning) }, "80→20001; 80→20002"},
		{"a check fails", func() { h.reportCheck(b, 3, TaskRunning, CheckCritical) },
			`shop.web[1]: its check "up" is critical: no route; 80→20001`},
		{"the task starts again", func() { h.reportCheck(b, 4, TaskPending, CheckPassing) },
			`shop.web[1]: its task "server" is not running; 80→20001`},
		{"it is well again", func() { h.reportCheck(b, 5, TaskRunning, CheckPassing) }, "80→20001; 80→20002"},
		{"a node is cut off", func() {
			h.must(SetNodeStatus{Term: testTerm, Changes: []NodeStatusChange{{NodeID: "n2", Boot: 1,
				Status: NodeStatusDisconnected}}})
		}, "80→20001; 80→20002"},
		{"it is down", func() { h.down("n2") }, "shop.web[1]: its node n2 is down; 80→20001"},
		{"the other is marked to stop, but still running", func() {
			rec := record(j, []int{-1}, []int{-1})
			rec.Stop = []StopRef{stopRef(h.snap().Alloc(a.ID))}
			h.plan(rec)
		}, "shop.web[0]: it is about to stop; shop.web[1]: its node n2 is down"},
		{"it has stopped", func() { h.report(a, 9, ClientComplete) }, "shop.web[1]: its node n2 is down"},
	} {
		step.do()
		if h.instances() != step.want {
			t.Errorf("%s: got  %s\nwant %s", step.what, h.instances(), step.want)
		}
		cursor = h.follow(t, cursor, fromEvents)
		if serve := h.snap().Endpoints("default", "shop"); len(fromEvents) != len(serve) {
			t.Errorf("%s: %d endpoints according to the events, want %d", step.what, len(fromEvents), len(serve))
		}
	}
}

// follow tracks the ready allocations from events alone.
func (h *testStore) follow(t *testing.T, from EventCursor, told map[string]*ServiceRegistration) EventCursor {
	t.Helper()
	batches, next, _ := h.store.Events(from)
	for _, b := range batches {
		for _, e := range b.Events {
			switch known := told[e.Key]; {
			case e.Type == EventServiceRegistration:
				told[e.Key] = e.Payload.Service
			case e.Type != EventServiceDeregistration:
				continue
			case known == nil || e.Payload.Service.AllocID != known.AllocID:
				t.Errorf("an event removed endpoint %s, which was never added", e.Key)
			default:
				delete(told, e.Key)
			}
			if !e.Is("shop") || !slices.Contains(Topics(), e.Topic) || e.Namespace != "default" {
				t.Errorf("got %+v", e)
			}
		}
	}
	return next
}

// TestListen checks that a service listens at the application's port, not at the dynamic host port.
func TestListen(t *testing.T) {
	for label, want := range map[string]int{"db": 80, "da": 80, "sa": 8443, "9000": 9000, "": 0} {
		j := withPorts(testJob("a", 1), []int{8443}, 2)
		o := Offer{Alloc: &Alloc{}, Group: group(j), Service: &Service{PortLabel: label}}
		group(j).Networks[0].DynamicPorts[1].To = 0
		if label == "db" {
			group(j).Networks[0].DynamicPorts[1].To = 80
		}
		if got := o.Listen(); got != want {
			t.Errorf("port %q: listens at %d, want %d", label, got, want)
		}
	}
}

// TestCheckOfSeveralServices checks that nodes report a task's checks in job file order, regardless of their names.
func TestCheckOfSeveralServices(t *testing.T) {
	j := served("shop", 1)
	other := j.TaskGroups[0].Services[0]
	other.Name = "other"
	other.Checks = slices.Clone(other.Checks)
	j.TaskGroups[0].Services = append(j.TaskGroups[0].Services, other)
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	h.node("n1")
	a := h.place(h.job(j), 0, "n1", 20001)
	h.must(Report{Nodes: []NodeReport{{NodeID: a.NodeID, Boot: 1, Seq: 1, Allocs: []AllocReport{{
		ID: a.ID, Status: ClientRunning, Tasks: map[string]TaskState{"server": {State: TaskRunning,
			Checks: []CheckState{{Name: "up", Status: CheckPassing}, {Name: "up", Status: CheckCritical}}}},
	}}}}})
	if s := h.snap(); len(s.Endpoints("default", "shop")) != 1 || len(s.Endpoints("default", "other")) != 0 {
		t.Errorf("shop has %v, other %v", s.Endpoints("default", "shop"), s.Endpoints("default", "other"))
	}
}

// TestServiceKeepsItsNumber checks that a service's number survives new versions, other jobs and an hour of disuse, and
// then expires.
func TestServiceKeepsItsNumber(t *testing.T) {
	h := newTestStore(t)
	h.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
	number := func(name string) int {
		if row := h.snap().ServiceName("default", name); row != nil {
			return row.Number
		}
		return 0
	}
	at := func(after time.Duration) int64 { return int64(after) + 10 }
	first := served("shop", 1)
	h.must(RegisterJob{Job: first, Time: at(0)})
	before := number("shop")
	if before == 0 {
		t.Fatal("the service has no number")
	}
	more := served("shop", 3)
	more.TaskGroups[0].Services = append(more.TaskGroups[0].Services, Service{Name: "admin", Provider: "nomad"})
	h.must(RegisterJob{Job: more, Time: at(0)})
	h.must(RegisterJob{Job: served("shop2", 1), Time: at(0)})
	if got := h.snap().ServiceName("default", "shop").Jobs; !slices.Equal(got, []string{"shop", "shop2"}) {
		t.Errorf("offered by %v", got)
	}
	for _, id := range []string{"shop", "shop2"} {
		h.must(StopJob{Namespace: "default", JobID: id, Purge: true, Time: at(time.Minute)})
	}
	if names := slices.Collect(h.snap().ServiceNames("default", "")); len(names) != 0 || number("shop") != before {
		t.Errorf("without jobs there are %v, number %d, want %d", names, number("shop"), before)
	}
	h.must(RegisterJob{Job: served("again", 1), Time: at(30 * time.Minute)})
	if got := number("shop"); got != before || number("admin") == 0 {
		t.Errorf("within an hour the number went from %d to %d", before, got)
	}
	late := served("late", 1)
	late.TaskGroups[0].Services[0].Name = "other"
	h.must(RegisterJob{Job: late, Time: at(2 * time.Hour)})
	if number("admin") != 0 {
		t.Error("a number is still taken after two hours without a job")
	}
}

package state

import (
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// TestDates checks that a clock offset affects only later writes, and that the most significant offsets survive
// compaction.
func TestDates(t *testing.T) {
	h := newTestStore(t)
	h.mustFail(SetDates{Term: testTerm, Ahead: time.Hour, Time: 10}, ErrLevel)
	h.raise()
	register := func(id string, at int64) { h.must(RegisterJob{Job: testJob(id, 0), Time: at}) }
	register("before", 1000)
	h.mustFail(SetDates{Term: testTerm - 1, Ahead: time.Hour, Time: 2000}, ErrStaleTerm)
	h.mustFail(SetDates{Term: testTerm, Ahead: -time.Hour, Time: 2000}, ErrInvalid)
	h.must(SetDates{Term: testTerm, Ahead: time.Hour, Time: 2000})
	register("after", 3000)
	h.must(SetDates{Term: testTerm, Ahead: time.Minute, Time: 4000})
	register("last", 5000)
	for id, want := range map[string]int64{
		"before": 1000, "after": 3000 + int64(time.Hour), "last": 5000 + int64(time.Minute),
	} {
		j := h.snap().Job("default", id)
		if got := h.snap().DatedJob(j).SubmitTime; got != want {
			t.Errorf("job %s is dated %d, want %d", id, got, want)
		}
		if j.SubmitTime > 5000 {
			t.Errorf("cluster time itself became %d", j.SubmitTime)
		}
	}
	if got := h.snap().Date(0); got != 0 {
		t.Errorf("never became %d", got)
	}
	h.must(SetDates{Term: testTerm, Ahead: 2 * time.Hour, Time: 6000})
	for i := range 2 * maxClockOffsets {
		h.must(SetDates{Term: testTerm, Ahead: 2*time.Hour + time.Duration(i%2), Time: int64(10_000 + i)})
	}
	if n := len(*h.snap().meta.Dates); n > maxClockOffsets {
		t.Errorf("%d clock offsets are stored", n)
	}
	for at, want := range map[int64]time.Duration{1000: 0, 3000: time.Hour, 5000: time.Minute, 9000: 2 * time.Hour} {
		if got := h.snap().Date(at) - at; got != int64(want) {
			t.Errorf("what was written at %d is dated %s later, want %s", at, time.Duration(got), want)
		}
	}
}

// TestDatesOfABackup checks that a backup keeps its dates in a cluster with a different cluster time, and that later
// writes use that cluster's dates.
func TestDatesOfABackup(t *testing.T) {
	old := newTestStore(t).raise()
	old.must(SetDates{Term: testTerm, Ahead: time.Hour, Time: 1000})
	old.must(RegisterJob{Job: testJob("a", 0), Time: 2000})
	old.must(SetDates{Term: testTerm, Ahead: 5 * time.Hour, Time: 3000}) // after the newest row
	backup := readBackup(t, backedUp(t, old.snap()))
	if again := backedUp(t, backup); string(again) != string(backedUp(t, old.snap())) {
		t.Errorf("backed up again:\n%s", again)
	}
	backup.meta.ClusterID = "another"
	young := newTestStore(t).raise()
	young.must(RegisterNode{Node: testNode("m1"), Time: 4000})
	s := adopted(t, young.store, backup, 9)
	if got := s.DatedJob(s.Job("default", "a")).SubmitTime; got != 2000+int64(time.Hour) {
		t.Errorf("the restored job is dated %s after its cluster time, want 1h", time.Duration(got-2000))
	}
	for _, at := range []int64{s.DatedNode(s.Node("m1")).StatusUpdatedAt, s.Date(5000)} {
		if at > 5000 {
			t.Errorf("a time of this cluster became %s later", time.Duration(at-5000))
		}
	}
}

// TestAllocStoppedBeforeRestore checks that a node's report about an allocation that the restored state considers
// running decides whether it is replaced immediately.
func TestAllocStoppedBeforeRestore(t *testing.T) {
	killed := map[string]TaskState{"server": {State: TaskDead, Events: []TaskEvent{{Type: "Killed"}}}}
	done := map[string]TaskState{"server": {State: TaskDead, Events: []TaskEvent{{Type: "Terminated"}}}}
	led := map[string]TaskState{"server": done["server"],
		"side": {State: TaskDead, Events: []TaskEvent{{Type: "Leader Task Dead"}, {Type: "Killed"}}}}
	for _, c := range []struct {
		name, jobType, status string
		tasks                 map[string]TaskState
		later                 time.Duration
		want                  string
	}{
		{"a service that was stopped", JobTypeService, ClientComplete, killed, 0, DesiredStop},
		{"a service that failed and was replaced", JobTypeService, ClientFailed, done, 0, DesiredStop},
		{"a batch job that was done", JobTypeBatch, ClientComplete, done, 0, DesiredRun},
		{"a batch job whose leader was done", JobTypeBatch, ClientComplete, led, 0, DesiredRun},
		{"a batch job that was stopped", JobTypeBatch, ClientComplete, killed, 0, DesiredStop},
		{"a batch job that never started", JobTypeBatch, ClientComplete, nil, 0, DesiredStop},
		{"a service that runs on", JobTypeService, ClientRunning, nil, 0, DesiredRun},
		{"a service that fails an hour later", JobTypeService, ClientFailed, done, time.Hour, DesiredRun},
	} {
		h := newTestStore(t).raise()
		j := testJob("a", 1)
		j.Type = c.jobType
		n := h.node("n1")
		a := h.place(h.job(j), 0, n.ID)
		h.report(a, 1, ClientRunning)
		adopted(t, h.store, readBackup(t, backedUp(t, h.snap())), 9)
		h.index += 100
		h.must(Lead{NodeID: "s1", Time: 3})
		now := h.snap().LatestTime() + 1 + int64(c.later)
		h.must(Report{Time: now, Nodes: []NodeReport{{NodeID: n.ID, Boot: 1, Seq: 2, Allocs: []AllocReport{{
			ID: a.ID, Status: c.status, Tasks: c.tasks}}}}})
		if got := h.snap().Alloc(a.ID); got.DesiredStatus != c.want || got.ClientStatus != c.status {
			t.Errorf("%s: desired %s, client %s; want desired %s", c.name, got.DesiredStatus, got.ClientStatus, c.want)
		}
	}
}

// TestEveryTimeBecomesADate checks that all times that a table lists for its rows are converted to dates for readers.
func TestEveryTimeBecomesADate(t *testing.T) {
	h := newTestStore(t).raise()
	h.must(SetDates{Term: testTerm, Ahead: time.Hour, Time: 1000})
	s := h.snap()
	rapid.Check(t, func(t *rapid.T) {
		var j Job
		var n Node
		for _, row := range []any{&j, &n} {
			fill(t, reflect.ValueOf(row).Elem(), 0)
		}
		for kind, times := range map[string][2][]int64{
			"job":  {jobTable().times(&j), jobTable().times(s.DatedJob(&j))},
			"node": {nodeTable().times(&n), nodeTable().times(s.DatedNode(&n))},
		} {
			for k, at := range times[0] {
				if got := times[1][k]; got != s.Date(at) {
					t.Fatalf("time %d of a %s, %d, is shown as %d, want %d: translate it in store_time.go", k, kind, at,
						got,
						s.Date(at))
				}
			}
		}
	})
}

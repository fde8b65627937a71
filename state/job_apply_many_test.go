package state

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

// TestBatchEqualsSequentialApply checks that applying entries in a batch is equivalent to applying them one by one,
// even if some fail or share an index. It compares results, rows, hashes, events and change logs.
func TestBatchEqualsSequentialApply(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		g := &history{T: rt, store: NewStore(), twin: NewStore()}
		var entries []Entry
		var results []any
		step := func(cmd Command) {
			data, err := Encode(cmd)
			if err != nil {
				rt.Fatal(err)
			}
			if g.int("noise", 0, 19) == 0 {
				data = append(data, '}') // cannot be decoded
			}
			if len(entries) == 0 || g.int("shares", 0, 3) > 0 {
				g.index++
			}
			entries = append(entries, Entry{Index: g.index, Term: testTerm, Data: data})
			g.last = cmd
			results = append(results, g.store.Apply(g.index, testTerm, data))
		}
		step(Lead{NodeID: "s1"})
		step(RaiseLevel{Term: testTerm, Level: 2})
		for range g.int("length", 1, 60) {
			switch g.int("refused", 0, 9) {
			case 0: // late and refused: cluster time must not move
				step(StopJob{RequestID: fmt.Sprint("r", g.index), Namespace: "default", JobID: "nobody's",
					Time: int64(g.index) << 40})
			case 1: // the same request twice
				cmd := StopJob{RequestID: "same", Namespace: "default", JobID: "a"}
				step(cmd)
				step(cmd)
			default:
				step(g.command())
			}
		}
		together := NewStore()
		for left, at := entries, 0; len(left) > 0; {
			n := g.int("together", 1, len(left))
			for n < len(left) && left[n].Index == left[n-1].Index {
				n++
			}
			for i, got := range together.ApplyAll(left[:n]) {
				if fmt.Sprint(got) != fmt.Sprint(results[at+i]) {
					rt.Fatalf("entry %d: %v, one by one %v", left[i].Index, got, results[at+i])
				}
			}
			left, at = left[n:], at+n
		}
		sameStores(rt, g.store, together)
	})
}

// TestRegistrationsThatShareAnEntry is like TestBatchEqualsSequentialApply for entries that hold only registrations,
// with services and namespaces in common.
func TestRegistrationsThatShareAnEntry(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		one, together := newTestStore(t), newTestStore(t)
		one.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
		together.must(RaiseLevel{Term: testTerm, Level: MaxLevel})
		for index := one.index + 1; index < one.index+6; index++ {
			var entries []Entry
			var want []any
			for i := range rapid.IntRange(2, 5).Draw(rt, "size") {
				id := fmt.Sprint("job-", rapid.IntRange(0, 15).Draw(rt, "job"))
				j := testJob(id, rapid.IntRange(0, 2).Draw(rt, "count"))
				j.Namespace = rapid.SampledFrom([]string{"default", "other"}).Draw(rt, "namespace")
				if name := rapid.SampledFrom([]string{"", "web", "db"}).Draw(rt, "service"); name != "" {
					j.TaskGroups[0].Services = []Service{{Name: name, Provider: "nomad"}}
				}
				data, err := EncodeCompact(RegisterJob{RequestID: fmt.Sprint(index, "-", i), Job: j, Time: int64(index),
					EnforceIndex: rapid.IntRange(0, 7).Draw(rt, "must be new") == 0})
				if err != nil {
					rt.Fatal(err)
				}
				entries = append(entries, Entry{Index: index, Term: testTerm, Data: data})
				want = append(want, one.store.Apply(index, testTerm, data))
			}
			before := together.snap()
			hash := before.Hash()
			if got := together.store.ApplyAll(entries); fmt.Sprint(got) != fmt.Sprint(want) {
				rt.Fatalf("entry %d: %v, one by one %v", index, got, want)
			}
			if before.Hash() != hash {
				rt.Fatalf("entry %d changed a published snapshot", index)
			}
		}
		sameStores(rt, one.store, together.store)
	})
}

func sameStores(t rapid.TB, a, b *Store) {
	t.Helper()
	one, other := a.Snapshot(), b.Snapshot()
	if one.Index() != other.Index() {
		t.Fatalf("index %d, one by one %d", other.Index(), one.Index())
	}
	if diff := one.Hash().Diff(other.Hash()); len(diff) > 0 {
		t.Fatalf("hashes differ in %v", diff)
	}
	if !bytes.Equal(saved(t, one), saved(t, other)) {
		t.Fatal("saved snapshots differ")
	}
	checkInvariants(t, other)
	for from := range one.Index() {
		if diff := cmp.Diff(slices.Collect(one.JobsDirtySince(from)),
			slices.Collect(other.JobsDirtySince(from))); diff != "" {
			t.Fatalf("jobs dirty since %d:\n%s", from, diff)
		}
		if diff := cmp.Diff(slices.Collect(one.NodesDirtySince(from)),
			slices.Collect(other.NodesDirtySince(from))); diff != "" {
			t.Fatalf("nodes dirty since %d:\n%s", from, diff)
		}
		if diff := cmp.Diff(slices.Collect(one.JobsNewsSince(from)),
			slices.Collect(other.JobsNewsSince(from))); diff != "" {
			t.Fatalf("jobs with unplanned changes since %d:\n%s", from, diff)
		}
		if diff := cmp.Diff(slices.Collect(one.NodesNewsSince(from)),
			slices.Collect(other.NodesNewsSince(from))); diff != "" {
			t.Fatalf("nodes with unplanned changes since %d:\n%s", from, diff)
		}
		plans, _ := one.PlansSince(from)
		others, _ := other.PlansSince(from)
		if diff := cmp.Diff(plans, others); diff != "" {
			t.Fatalf("plans since %d:\n%s", from, diff)
		}
	}
	if diff := cmp.Diff(eventsOf(a), eventsOf(b)); diff != "" {
		t.Fatalf("events:\n%s", diff)
	}
}

func eventsOf(s *Store) (out []EventBatch) {
	cursor := s.EventCursor(1)
	for {
		batches, next, _ := s.Events(cursor)
		if next == cursor {
			return out
		}
		for _, b := range batches {
			if n := len(out); n > 0 && out[n-1].Index == b.Index { // applied one by one
				out[n-1].Time, out[n-1].Events = b.Time, append(out[n-1].Events, b.Events...)
				continue
			}
			out = append(out, b)
		}
		cursor = next
	}
}

// TestBatchWakesOnceForAll checks that a watcher of any entry in a batch sees the whole batch.
func TestBatchWakesOnceForAll(t *testing.T) {
	h := newTestStore(t)
	h.node("n1")
	a := h.place(h.job(testJob("a", 1)), 0, "n1")
	watched := map[string]*Watch{
		"job b": h.store.Watch(KeyJob("default", "b")), "job c": h.store.Watch(KeyJob("default", "c")),
		"jobs":  h.store.Watch(KeyJobs()),
		"index": h.store.Watch(KeyIndex()), "orders": h.store.Watch(KeyNodeOrders("n1")),
		"alloc": h.store.Watch(KeyAlloc(a.ID)),
		"meta":  h.store.Watch(KeyMeta()),
	}
	idle := h.store.Watch(KeyJob("default", "d"), KeyNode("n1"))
	plan := h.planCommand(PlanRecord{
		Namespace: "default", JobID: "a", JobModifyIndex: h.snap().Job("default", "a").JobModifyIndex,
		TaskGroup: a.TaskGroup,
		Index:     []int{-1}, Node: []int{-1}, Stop: []StopRef{{AllocID: a.ID, ModifyIndex: a.ModifyIndex,
			Desired: DesiredStop}},
	})
	var entries []Entry
	for _, cmd := range []Command{plan, RegisterJob{Job: testJob("b", 1)}, AllowEvictions{},
		RegisterJob{Job: testJob("c", 1)}} {
		data, err := Encode(cmd)
		if err != nil {
			t.Fatal(err)
		}
		h.index++
		entries = append(entries, Entry{Index: h.index, Term: testTerm, Data: data})
	}
	base := h.snap()
	for i, got := range h.store.ApplyAll(entries) {
		if err, failed := got.(error); failed {
			t.Fatalf("entry %d: %v", i, err)
		}
	}
	for name, w := range watched {
		select {
		case <-w.C():
		default:
			t.Errorf("the watcher of %s was not notified", name)
		}
	}
	select {
	case <-idle.C():
		t.Error("the watcher of an unchanged key was notified")
	default:
	}
	if got := h.snap().Job("default", "b").ModifyIndex; got != entries[1].Index {
		t.Errorf("job b was changed at %d, want %d", got, entries[1].Index)
	}
	if base.Job("default", "b") != nil || base.Index() != entries[0].Index-1 {
		t.Error("the earlier snapshot was modified")
	}
}

// TestSharedEntryIsAtomic checks that the commands of one index and their events become visible atomically, even if one
// fails and another is large.
func TestSharedEntryIsAtomic(t *testing.T) {
	h := newTestStore(t)
	big := CollectGarbage{Term: testTerm, Allocs: make([]string, 100)}
	index, base := h.index+1, h.snap()
	var entries []Entry
	for _, cmd := range []Command{
		RegisterJob{Job: testJob("a", 1)}, StopJob{Namespace: "default", JobID: "nobody's"}, big,
		RegisterJob{Job: testJob("b", 1)},
	} {
		data, err := Encode(cmd)
		if err != nil {
			t.Fatal(err)
		}
		entries = append(entries, Entry{Index: index, Term: testTerm, Data: data})
	}
	steps, results := base.applyBatch(entries)
	if h.snap() != base {
		t.Fatal("a partial result is visible")
	}
	h.store.publish(steps)
	now := h.snap()
	if now.Index() != index || now.Job("default", "a") == nil || now.Job("default", "b") == nil {
		t.Error("a result is missing")
	}
	if _, failed := results[1].(error); !failed || len(results) != len(entries) {
		t.Errorf("results %v", results)
	}
	batches, _, _ := h.store.Events(h.store.EventCursor(index))
	if len(batches) != 1 || len(batches[0].Events) != 2 {
		t.Errorf("%d batches of events", len(batches))
	}
}

func TestShareKey(t *testing.T) {
	a := ShareKey(RegisterJob{Job: testJob("a", 1)}, 2)
	b := ShareKey(RegisterJob{Job: testJob("b", 1)}, 2)
	if a == "" || a == b {
		t.Errorf("keys %q and %q", a, b)
	}
	for _, cmd := range everyCommand() {
		if key := ShareKey(cmd, 2); (key == "") != (cmd.info().kind != "RegisterJob") {
			t.Errorf("%s shares as %q", cmd.info().kind, key)
		}
	}
	if key := ShareKey(RegisterJob{}, 2) + ShareKey(RegisterJob{Job: testJob("a", 1)}, 1); key != "" {
		t.Errorf("no job, or one at level 1, shares as %q", key)
	}
}

package server

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	nodeA = "11111111-1111-4111-8111-111111111111"
	nodeB = "22222222-2222-4222-8222-222222222222"
)

// testStore is a state store with a simulated log index and clock.
type testStore struct {
	t     *testing.T
	store *state.Store
	index uint64
	now   int64
}

func newTestStore(t *testing.T) *testStore {
	w := &testStore{t: t, store: state.NewStore(), index: 10, now: int64(1e9)}
	w.apply(state.InitCluster{ClusterID: "c1", Time: w.now})
	w.apply(state.Lead{NodeID: "s1", Time: w.now})
	return w
}

// apply applies a command in term 1 and returns its result.
func (ts *testStore) apply(cmd state.Command) any {
	ts.t.Helper()
	ts.index++
	ts.now += 1e9
	v := ts.store.ApplyCommand(ts.index, 1, cmd)
	if err, failed := v.(error); failed {
		ts.t.Fatalf("%T: %v", cmd, err)
	}
	return v
}

func (ts *testStore) register(id string, boot uint64) state.RegisterNodeResult {
	ts.t.Helper()
	v := ts.apply(state.RegisterNode{Time: ts.now, Node: &state.Node{
		ID: id, Name: id[:4], Datacenter: "dc1", Region: "global", NodePool: "default", PeerAddr: "10.0.0.1:4647",
		HTTPAddr: "10.0.0.1:4646",
		Drivers:  map[string]state.DriverInfo{"fake": {Detected: true, Healthy: true}}, Level: state.MaxLevel,
		Boot: boot, BootID: "kernel",
		Resources: state.NodeResources{CPU: 4000, MemoryMB: 4096, DiskMB: 10000, MinDynamicPort: 20000,
			MaxDynamicPort: 30000},
	}})
	return v.(state.RegisterNodeResult)
}

// place registers a job, places count allocations on a node and returns their IDs.
func (ts *testStore) place(job, node string, count int) []string {
	ts.t.Helper()
	ts.apply(state.RegisterJob{Time: ts.now, Job: &state.Job{
		Namespace: "default", ID: job, Name: job, Type: state.JobTypeService, Region: "global",
		Datacenters: []string{"*"},
		NodePool:    "default", Priority: 50,
		TaskGroups: []state.TaskGroup{{
			Name: "g", Count: count, Update: state.UpdateStrategy{MaxParallel: 1},
			RestartPolicy: state.RestartPolicy{Attempts: 2, Interval: time.Minute, Delay: time.Second,
				Mode: state.RestartModeFail},
			ReschedulePolicy: state.ReschedulePolicy{Delay: 30 * time.Second, DelayFunction: state.DelayConstant,
				Unlimited: true},
			EphemeralDisk: state.EphemeralDisk{SizeMB: 10},
			Tasks: []state.Task{{
				Name: "t", Driver: "fake", Resources: state.Resources{CPU: 20, MemoryMB: 32}, KillTimeout: time.Second,
				RestartPolicy: state.RestartPolicy{Attempts: 2, Interval: time.Minute, Delay: time.Second,
					Mode: state.RestartModeFail},
				LogConfig: state.LogConfig{MaxFiles: 2, MaxFileSizeMB: 1},
			}},
		}},
	}})
	snap := ts.store.Snapshot()
	rec := state.PlanRecord{Namespace: "default", JobID: job, JobModifyIndex: snap.Job("default", job).JobModifyIndex,
		TaskGroup: "g"}
	for i := range count {
		rec.Index = append(rec.Index, i)
		rec.Node = append(rec.Node, 0)
	}
	seed := [16]byte{byte(ts.index)}
	v := ts.apply(state.ApplyPlan{
		Term: 1, Seed: seed, Time: ts.now, Records: []state.PlanRecord{rec},
		Nodes: []state.NodeRef{{ID: node, Generation: snap.Node(node).Generation}},
	})
	if r := v.(state.PlanResult); r.Placed != count {
		ts.t.Fatalf("placed %d of %d: %+v", r.Placed, count, r.Dropped)
	}
	var ids []string
	for i := range count {
		ids = append(ids, state.AllocID(seed, i))
	}
	return ids
}

func held(ids ...string) []api.HeldAlloc {
	var out []api.HeldAlloc
	for _, id := range ids {
		out = append(out, api.HeldAlloc{ID: id})
	}
	return out
}

// runIDs returns the allocations that a response assigns, and how many of them come with their rows.
func runIDs(resp *api.PollResponse) (ids []string, rows int) {
	for _, r := range resp.Run {
		rows += len(r.IDs)
		ids = append(ids, r.IDs...)
	}
	ids = append(ids, resp.Keep...)
	slices.Sort(ids)
	return ids, rows
}

// stop applies a plan that stops an allocation.
func (ts *testStore) stop(id string) {
	ts.t.Helper()
	snap := ts.store.Snapshot()
	a := snap.Alloc(id)
	ts.apply(state.ApplyPlan{Term: 1, Time: ts.now, Records: []state.PlanRecord{{
		Namespace: a.Namespace, JobID: a.JobID, JobModifyIndex: snap.Job(a.Namespace, a.JobID).JobModifyIndex,
		TaskGroup: "g",
		Index:     []int{-1}, Node: []int{-1}, Stop: []state.StopRef{{AllocID: a.ID, ModifyIndex: a.ModifyIndex,
			Desired: state.DesiredStop}},
	}}})
}

func TestFullAssignments(t *testing.T) {
	w := newTestStore(t)
	w.register(nodeA, 1)
	w.register(nodeB, 1)
	allocIDs := w.place("web", nodeA, 3)
	other := w.place("db", nodeB, 1)
	slices.Sort(allocIDs)
	req := &api.PollRequest{NodeID: nodeA, Boot: 1}

	resp := assignments(w.store.Snapshot(), req)
	if ids, rows := runIDs(resp); !slices.Equal(ids, allocIDs) || rows != 3 {
		t.Errorf("an empty node is assigned %v with %d rows, want %v with all rows", ids, rows, allocIDs)
	}
	if len(resp.Stop) > 0 || len(resp.Gone) > 0 || resp.Register || resp.ClusterID != "c1" ||
		resp.NodeStatus != state.NodeStatusReady {
		t.Errorf("response to an empty node: %+v", resp)
	}
	if len(resp.Run) != 1 || len(resp.Jobs) != 1 || resp.ToRun.Count != 3 {
		t.Errorf("three allocations of one job: got %d orders, %d jobs and total %+v; want 1, 1 and 3",
			len(resp.Run), len(resp.Jobs), resp.ToRun)
	}
	for _, row := range resp.Run[0].Rows() {
		if diff := cmp.Diff(w.store.Snapshot().Alloc(row.ID), row); diff != "" {
			t.Errorf("row of %s (-want +got):\n%s", row.ID, diff)
		}
	}

	// Rows that the node has are not sent again. Another node's allocation and an unknown one are reported as gone.
	for _, id := range allocIDs {
		req.Held = append(req.Held, api.HeldAlloc{ID: id, CreateIndex: resp.Run[0].Alloc.CreateIndex})
	}
	req.Held = append(req.Held, held(other[0], "stranger")...)
	resp = assignments(w.store.Snapshot(), req)
	if ids, rows := runIDs(resp); !slices.Equal(ids, allocIDs) || rows != 0 {
		t.Errorf("keep: got %v with %d rows, want %v without rows", ids, rows, allocIDs)
	}
	if want := []string{other[0], "stranger"}; !slices.Equal(resp.Gone, want) || len(resp.Stop) > 0 {
		t.Errorf("gone: %v, stop: %v; want %v, none", resp.Gone, resp.Stop, want)
	}

	// A stopped allocation is listed until the node reports it as terminal, even if the node never received it;
	// otherwise its resources would stay reserved. After that it is listed only if the node holds it.
	w.stop(allocIDs[0])
	resp = assignments(w.store.Snapshot(), req)
	if !slices.Equal(resp.Stop, allocIDs[:1]) || len(resp.Keep) != 2 {
		t.Errorf("stop: %v, %d to keep; want %v, 2", resp.Stop, len(resp.Keep), allocIDs[:1])
	}
	req.Held = nil
	if resp = assignments(w.store.Snapshot(), req); !slices.Equal(resp.Stop, allocIDs[:1]) {
		t.Errorf("node without the allocation: stop %v, want %v", resp.Stop, allocIDs[:1])
	}
	w.report(nodeA, state.ClientComplete, allocIDs[0])
	if resp = assignments(w.store.Snapshot(), req); len(resp.Stop) > 0 {
		t.Errorf("node without the allocation: stop %v after it is terminal, want none", resp.Stop)
	}
	req.Held = held(allocIDs[0])
	if resp = assignments(w.store.Snapshot(), req); !slices.Equal(resp.Stop, allocIDs[:1]) {
		t.Errorf("node with the allocation: stop %v, want %v", resp.Stop, allocIDs[:1])
	}
}

// report applies a node's status report for an allocation.
func (ts *testStore) report(node, status, id string) {
	ts.t.Helper()
	ts.apply(state.Report{Time: ts.now, Nodes: []state.NodeReport{{
		NodeID: node, Boot: 1, Seq: ts.index, Allocs: []state.AllocReport{{ID: id, Status: status}},
	}}})
}

// TestIncrementalAssignments checks that an incremental response holds only changes, excluding those that the node
// itself reported.
func TestIncrementalAssignments(t *testing.T) {
	w := newTestStore(t)
	w.register(nodeA, 1)
	allocIDs := w.place("web", nodeA, 3)
	req := &api.PollRequest{NodeID: nodeA, Boot: 1}
	since := func(name string, run, stop, over []string) {
		t.Helper()
		resp := assignments(w.store.Snapshot(), req)
		ids, _ := runIDs(resp)
		slices.Sort(run)
		if !slices.Equal(ids, run) || !slices.Equal(resp.Stop, stop) || !slices.Equal(resp.Over, over) ||
			len(resp.Keep) > 0 || len(resp.Gone) > 0 {
			t.Errorf("%s: run %v, stop %v, over %v, keep %v, gone %v; want run %v, stop %v, over %v",
				name, ids, resp.Stop, resp.Over, resp.Keep, resp.Gone, run, stop, over)
		}
		req.Since = w.index
	}
	req.Since = w.index - 1
	since("placed", slices.Clone(allocIDs), nil, nil)
	w.report(nodeA, state.ClientRunning, allocIDs[0])
	since("the node's own report", nil, nil, nil)
	w.stop(allocIDs[0])
	w.report(nodeA, state.ClientFailed, allocIDs[1])
	more := w.place("db", nodeA, 2)
	since("one stopped, one failed, two placed", more, allocIDs[:1], allocIDs[1:2])
	since("nothing", nil, nil, nil)
	req.Since, req.RestoreGeneration = 1, 7
	since("another generation", nil, nil, nil)
}

// TestAssignmentsForUnregisteredNodes checks that an unknown node, or one with a different boot counter, is only told
// to register. An empty state or a second machine with the same ID must not start or stop anything.
func TestAssignmentsForUnregisteredNodes(t *testing.T) {
	w := newTestStore(t)
	req := &api.PollRequest{NodeID: nodeA, Boot: 1, Held: held("x", "y")}
	check := func(name string, snap *state.Snapshot) {
		t.Helper()
		resp := assignments(snap, req)
		if !resp.Register || len(resp.Run) > 0 || len(resp.Stop) > 0 || len(resp.Gone) > 0 || resp.NodeStatus != "" {
			t.Errorf("%s: register %v, run %d, stop %v, gone %v; want only to register", name, resp.Register,
				len(resp.Run), resp.Stop, resp.Gone)
		}
	}
	check("empty store", state.NewStore().Snapshot())
	check("unknown node", w.store.Snapshot())
	w.register(nodeA, 2)
	w.place("web", nodeA, 2)
	check("an earlier boot", w.store.Snapshot())
	req.Boot = 3
	check("a later boot that has not registered", w.store.Snapshot())

	req.Boot = 2
	w.apply(state.SetNodeStatus{Term: 1, Time: w.now,
		Changes: []state.NodeStatusChange{{NodeID: nodeA, Boot: 2, Status: state.NodeStatusDown}}})
	resp := assignments(w.store.Snapshot(), req)
	if ids, _ := runIDs(resp); !resp.Register || resp.NodeStatus != state.NodeStatusDown || len(ids) != 2 {
		t.Errorf("poll from a down node: register %v, status %s, run %v; want it to register and keep its allocations",
			resp.Register, resp.NodeStatus, ids)
	}
}

func TestHasChanges(t *testing.T) {
	w := newTestStore(t)
	check := func(name string, index, since uint64, pending, urgent bool) {
		t.Helper()
		gotPending, gotUrgent := hasChanges(w.store.Snapshot(), &api.PollRequest{NodeID: nodeA, Index: index,
			Since: since})
		if gotPending != pending || gotUrgent != urgent {
			t.Errorf("%s: pending %v, urgent %v; want %v, %v", name, gotPending, gotUrgent, pending, urgent)
		}
	}
	check("an unknown node is told to register", w.index, w.index, true, true)
	w.register(nodeA, 1)
	registered := w.index
	w.register(nodeB, 1)
	check("nothing has changed", registered, 1, false, false)
	check("the node's own row has changed", registered-1, 1, true, true)
	check("the server is behind", w.index+1, 1, false, false)
	w.place("db", nodeB, 1)
	check("another node's allocation", registered, registered, false, false)
	allocIDs := w.place("web", nodeA, 1)
	check("a new allocation", w.index, w.index-1, true, false)
	check("a known allocation", w.index, w.index, false, false)
	seen := w.index
	w.report(nodeA, state.ClientRunning, allocIDs[0])
	check("the node's own report", w.index, seen, false, false)
	w.stop(allocIDs[0])
	check("a stopped allocation", w.index, seen, true, false)
	if pending, urgent := hasChanges(w.store.Snapshot(),
		&api.PollRequest{NodeID: nodeA, Index: w.index, Since: w.index, RestoreGeneration: 7}); !pending || !urgent {
		t.Error("a generation change is not reported as urgent")
	}
}

// TestAssignmentsAfterInPlaceUpdate checks that allocations updated in place are sent again, in both incremental and
// full responses.
func TestAssignmentsAfterInPlaceUpdate(t *testing.T) {
	w := newTestStore(t)
	w.apply(state.RaiseLevel{Term: w.store.Snapshot().LeadTerm(), Level: state.MaxLevel})
	w.register(nodeA, 1)
	allocIDs := w.place("web", nodeA, 3)
	first := assignments(w.store.Snapshot(), &api.PollRequest{NodeID: nodeA, Boot: 1})

	next := *w.store.Snapshot().Job("default", "web")
	next.TaskGroups = slices.Clone(next.TaskGroups)
	next.TaskGroups[0].Migrate.MinHealthyTime = time.Second
	w.apply(state.RegisterJob{Job: &next, Time: w.now})
	since := &api.PollRequest{NodeID: nodeA, Boot: 1, Since: first.Index}
	all := &api.PollRequest{NodeID: nodeA, Boot: 1}
	for _, id := range allocIDs {
		all.Held = append(all.Held, api.HeldAlloc{ID: id, CreateIndex: first.Run[0].Alloc.Told()})
	}
	for _, req := range []*api.PollRequest{since, all} {
		resp := assignments(w.store.Snapshot(), req)
		if _, rows := runIDs(resp); rows != 3 || len(resp.Jobs) != 1 || resp.Jobs[0].Version != 1 ||
			resp.Run[0].Alloc.JobVersion != 1 || len(resp.Stop) > 0 || len(resp.Gone) > 0 || resp.ToRun != first.ToRun {
			t.Errorf("poll since %d: %+v", req.Since, resp)
		}
	}
	since.Since = w.store.Snapshot().Index()
	if resp := assignments(w.store.Snapshot(), since); len(resp.Run) > 0 {
		t.Errorf("allocations were sent twice: %+v", resp.Run)
	}
}

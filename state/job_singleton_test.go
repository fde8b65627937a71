package state

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"
)

func singletonJob(singleton bool) *Job {
	j := testJob("a", 1)
	j.TaskGroups[0].Singleton = singleton
	return j
}

// TestVerifierSeparatesSingletons checks that no plan places an allocation while another of its index may run, if
// either is a singleton.
func TestVerifierSeparatesSingletons(t *testing.T) {
	for _, c := range []struct {
		name     string
		old, new bool
	}{{"stays", true, true}, {"becomes", false, true}, {"ceases", true, false}} {
		t.Run(c.name, func(t *testing.T) {
			h := newTestStore(t).raise()
			h.node("n1")
			h.node("n2")
			old := h.place(h.job(singletonJob(c.old)), 0, "n1")
			j := h.job(singletonJob(c.new))
			refuse := func(when string, change func(*PlanRecord)) {
				t.Helper()
				rec := record(j, []int{0}, []int{0})
				change(&rec)
				if got := reasons(h.plan(rec, "n2")); len(got) != 1 || !strings.Contains(got[0], "is a singleton") {
					t.Fatalf("%s: rejections = %q, want one for the singleton", when, got)
				}
			}
			refuse("alongside", func(r *PlanRecord) { r.Beside = []string{old.ID} })
			refuse("with its stop", func(r *PlanRecord) { r.Stop = []StopRef{stopRef(old)} })
			h.down("n1")
			refuse("on a down node", func(*PlanRecord) {})
			stop := record(j, []int{-1}, []int{-1})
			stop.Stop = []StopRef{stopRef(old)}
			h.plan(stop)
			h.must(CollectGarbage{Term: testTerm, Allocs: []string{old.ID}})
			refuse("after garbage collection", func(*PlanRecord) {})
			h.must(DeclareNodeLost{NodeID: "n1"})
			if c.old {
				refuse("before it is fenced", func(*PlanRecord) {})
				h.must(FenceAllocs{Term: testTerm, AllocIDs: []string{old.ID}})
			}
			if got := h.place(j, 0, "n2"); got.Singleton != c.new {
				t.Errorf("Singleton = %t, want %t", got.Singleton, c.new)
			}
		})
	}
}

func TestFenceAllocs(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	j := singletonJob(true)
	j.TaskGroups[0].Count = 3
	j = h.job(j)
	fenced, ended, kept := h.place(j, 0, "n1"), h.place(j, 1, "n1"), h.place(j, 2, "n1")
	h.report(ended, 1, ClientFailed)
	h.mustFail(FenceAllocs{Term: testTerm + 1, AllocIDs: []string{kept.ID}}, ErrStaleTerm)
	h.must(FenceAllocs{Term: testTerm, AllocIDs: []string{fenced.ID, ended.ID, "unknown"}})
	loaded, err := ReadSnapshot(bytes.NewReader(saved(t, h.snap())))
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Snapshot{h.snap(), loaded} {
		if a := s.Alloc(fenced.ID); !s.Fenced(a) || s.mayRun(a) || a.IsToRun() || s.ClientStatus(a) != ClientLost {
			t.Errorf("fenced allocation = %+v, want it stopped and lost", a)
		}
		if s.Fenced(s.Alloc(ended.ID)) {
			t.Error("an allocation that had ended was fenced")
		}
		if leased := idsOf(slices.Collect(s.LeasedAllocs())); !slices.Equal(leased, []string{kept.ID}) {
			t.Errorf("leased allocations = %v, want %s", leased, kept.ID)
		}
	}
}

func TestSingletonAndOrderedAreValidated(t *testing.T) {
	for _, c := range []struct {
		singleton, ordered bool
		change             func(*Job, *TaskGroup)
		want               string
	}{
		{true, true, func(*Job, *TaskGroup) {}, ""},
		{true, false, func(_ *Job, g *TaskGroup) { g.Update.MaxSurge = new(0) }, ""},
		{true, false, func(_ *Job, g *TaskGroup) { g.Update.Canary = 1 }, "canary: must be 0 in a singleton"},
		{true, false, func(_ *Job, g *TaskGroup) { g.Update.MaxSurge = new(1) }, "max_surge: must be 0"},
		{true, false, func(_ *Job, g *TaskGroup) { g.Count = 1001 }, "count of at most 1000"},
		{true, false, func(_ *Job, g *TaskGroup) { g.Disconnect = &Disconnect{} }, "cannot be combined with singleton"},
		{true, false, func(j *Job, _ *TaskGroup) { j.Type = JobTypeSystem }, "singleton: is not valid for a system"},
		{true, false, func(j *Job, _ *TaskGroup) { j.ParameterizedJob = &ParameterizedJob{} }, "separate jobs"},
		{false, true, func(_ *Job, g *TaskGroup) { g.Update.Canary = 1 }, "canary: must be 0 in an ordered group"},
		{false, true, func(_ *Job, g *TaskGroup) { g.Update.MaxParallel = 2 }, "max_parallel: must be 1"},
		{false, true, func(j *Job, _ *TaskGroup) { j.AllAtOnce = true }, "cannot be combined with all_at_once"},
		{false, true, func(j *Job, _ *TaskGroup) { j.Type = JobTypeBatch }, "only valid for service jobs"},
		{false, true, func(_ *Job, g *TaskGroup) { g.Disconnect = &Disconnect{LostAfter: time.Hour, Replace: true} },
			"lost_after: cannot be combined with ordered"},
	} {
		j := singletonJob(c.singleton)
		g := &j.TaskGroups[0]
		g.Ordered, g.Update.MaxParallel = c.ordered, 1
		c.change(j, g)
		if err := j.Validate(); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("Validate() = %v, want %q", err, c.want)
		}
	}
}

// TestVolumeRecordsOrderedStart checks that a per_alloc volume shows that its index has started, even after a purge.
func TestVolumeRecordsOrderedStart(t *testing.T) {
	h := newTestStore(t).raise()
	h.node("n1")
	h.createVolume("pg[0]", "n1")
	h.createVolume("pg[1]", "n1")
	ordered := func() *Job {
		j := testJob("a", 2)
		g := &j.TaskGroups[0]
		g.Ordered, g.Update.MaxParallel = true, 1
		g.Volumes = map[string]VolumeRequest{"data": {Name: "data", Type: "host", Source: "pg", PerAlloc: true}}
		return h.job(j)
	}
	a := h.place(ordered(), 0, "n1")
	h.report(a, 1, ClientComplete)
	h.must(StopJob{Namespace: a.Namespace, JobID: a.JobID, Purge: true})
	j := ordered()
	for index, want := range []bool{true, false} {
		if got := h.snap().StartedBefore(j, &j.TaskGroups[0], index); got != want {
			t.Errorf("StartedBefore(index %d) = %t, want %t", index, got, want)
		}
	}
}

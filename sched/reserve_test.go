package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

// describeReservations lists the reservations of a fleet with everything that affects placement.
func describeReservations(f *fleet) (out []string) {
	version := func(spec *groupSpec) string {
		if spec == nil {
			return "none"
		}
		return fmt.Sprint(spec.job.Version, spec.res)
	}

	for _, all := range f.reserved.byNode {
		for _, r := range all {
			var held footprint
			for _, h := range r.holders {
				held = held.plus(h.footprint)
			}
			out = append(out, fmt.Sprintln(r.slot, r.nodeID, r.priority, r.since, version(r.next), version(r.fallback),
				r.previous, held, r.tied, r.jobWide))
		}
	}
	slices.Sort(out)
	return out
}

// checkCachedReservations fails if the next pass would see other reservations than one with a fresh cursor.
func checkCachedReservations(w *world) {
	next, _ := w.cur.advance(w.snap(), w.now)
	got, want := describeReservations(next.fleet), describeReservations(newFleet(w.snap()))
	if !slices.Equal(got, want) {
		w.t.Fatalf("the cursor has the reservations\n%v\nwant\n%v", got, want)
	}
}

// sized returns a job with one group that needs an amount of memory.
func sized(name string, count, memoryMB int, edits ...groupEdit) *state.Job {
	return job(name, func(j *state.Job) {
		g := &j.TaskGroups[0]
		g.Count, g.Tasks[0].Resources.MemoryMB = count, memoryMB
		for _, edit := range edits {
			edit(j, g)
		}
	})
}

func onHost(name string) groupEdit {
	return func(_ *state.Job, g *state.TaskGroup) {
		g.Constraints = []state.Constraint{parseConstraint("${attr.unique.hostname} = " + name)}
	}
}

func withStickyDisk(_ *state.Job, g *state.TaskGroup) { g.EphemeralDisk.Sticky = true }

// newSmallWorld returns a world whose nodes have 1000 MiB each, and prepare allocations.
func newSmallWorld(t *testing.T, nodes ...string) *world {
	w := newWorld(t, DefaultOptions())
	for _, name := range nodes {
		w.node(name, func(n *state.Node) { n.Resources.MemoryMB, n.Attributes[state.AttrPrepares] = 1000, "true" })
	}
	return w
}

// wantLive fails unless the live allocations are those listed, as "job@node".
func (w *world) wantLive(want ...string) {
	w.t.Helper()
	var got []string
	for a := range w.snap().Allocs() {
		if w.snap().Live(a) {
			got = append(got, a.JobID+"@"+a.NodeID)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		w.t.Fatalf("live allocations are %v, want %v", got, want)
	}
	checkCachedReservations(w)
}

func (w *world) reportPrepared(id string) {
	for _, row := range w.snap().Preparations(w.snap().Job("default", id)) {
		status := map[string]state.PreparationStatus{row.ID: {Ready: true}}
		w.must(state.ReportPreparations{NodeID: row.NodeID, Status: status})
	}
}

func TestPreparedNodeIsReservedFromTheStopOn(t *testing.T) {
	w := newSmallWorld(t, "a", "b")
	w.register(sized("older", 0, 600))
	w.register(sized("db", 1, 600, withoutSurge, onHost("a")))
	w.converge()
	w.syncNodes()

	w.register(sized("db", 1, 600, withoutSurge, onHost("b")))
	w.converge()
	w.wantLive("db@a")

	// The plan that stops the allocation also considers a newer job.
	w.reportPrepared("db")
	w.register(sized("newer", 1, 600, onHost("b")))
	w.converge()
	w.wantLive()

	// The old node is not reserved as well.
	w.register(sized("older", 2, 600))
	w.converge()
	w.syncNodes()
	w.converge()
	w.wantLive("db@b", "older@a")
}

func TestPreparedSlotsDoNotShareANode(t *testing.T) {
	w := newSmallWorld(t, "a", "b")
	together := func(_ *state.Job, g *state.TaskGroup) { g.Update.MaxParallel = 2 }
	w.register(sized("db", 2, 400, withoutSurge, together, onHost("a")))
	w.converge()
	w.syncNodes()

	w.register(sized("db", 2, 600, withoutSurge, together, onHost("b")))
	for range 5 {
		w.converge()
		w.reportPrepared("db")
		w.converge()
		w.syncNodes()
	}
	w.wantLive("db@a", "db@b")
}

func TestPreparationMayReplaceAHigherIndex(t *testing.T) {
	w := newSmallWorld(t, "a")
	w.register(sized("web", 2, 400))
	w.converge()
	w.syncNodes()
	w.report(w.latest("web.web[0]"), state.ClientFailed)

	spare, web := w.latest("web.web[1]"), w.snap().Job("default", "web")
	var b planBuilder
	b.stopOne(web, spare, because("replaced by a lower index"))
	b.setPreparation(state.Preparation{
		Namespace: "default", JobID: "web", TaskGroup: "web", Index: 0, NodeID: "a", Replaces: spare.ID,
	})
	w.register(sized("web", 1, 400))
	b.plan.Term, b.plan.Time = w.term, w.now
	b.plan.Records[0].JobModifyIndex = w.snap().Job("default", "web").JobModifyIndex
	b.plan.Preparations[0].JobVersion = w.snap().Job("default", "web").Version
	w.must(b.plan)

	for _, when := range []string{"stopping", "stopped"} {
		if got := ExplainNode(w.snap(), "a", w.now).Free.MemoryMB; got != 600 {
			t.Errorf("%s: %d MiB are free, want 600", when, got)
		}
		w.syncNodes()
	}
}

func TestFencedSingletonKeepsItsCapacity(t *testing.T) {
	w := newSmallWorld(t, "a")
	singleton := func(_ *state.Job, g *state.TaskGroup) { g.Singleton = true }
	w.register(sized("web", 0, 600))
	w.register(sized("db", 1, 600, singleton, withStickyDisk))
	w.converge()
	w.syncNodes()
	w.register(sized("web", 1, 600))
	w.converge()

	w.status("a", state.NodeStatusDown)
	w.must(state.FenceAllocs{Term: w.term, AllocIDs: []string{w.latest("db.db[0]").ID}, Time: w.now})
	w.converge()

	w.rejoin("a")
	w.syncNodes()
	w.converge()
	w.wantLive("db@a")
}

func TestGrowingInPlaceRespectsReservations(t *testing.T) {
	w := newSmallWorld(t, "a")
	w.register(sized("web", 1, 400))
	w.register(sized("db", 1, 600, withStickyDisk))
	w.converge()
	w.syncNodes()
	w.report(w.latest("db.db[0]"), state.ClientFailed)

	w.register(sized("web", 1, 700))
	w.converge()
	if a := w.latest("web.web[0]"); a.Resources.MemoryMB != 400 || !a.IsToRun() {
		t.Errorf("web has %d MiB and should %s, want 400 MiB and run", a.Resources.MemoryMB, a.DesiredStatus)
	}
}

func TestExplanationsNameOnlyVisibleJobs(t *testing.T) {
	w := newSmallWorld(t, "a")
	w.must(state.PutNamespace{Namespace: &state.Namespace{Name: "team"}})
	w.register(sized("secret", 1, 700, func(j *state.Job, _ *state.TaskGroup) { j.Namespace = "team" }))
	w.converge()
	w.register(sized("web", 1, 500))
	w.converge()
	w.now += int64(time.Hour)

	for want, visible := range map[string]func(string) bool{
		"(job secret in namespace team uses 700 MiB)": func(string) bool { return true },
		"(jobs in other namespaces use 700 MiB)":      func(namespace string) bool { return namespace == "default" },
	} {
		why := ExplainTo(w.snap(), "default", "web", visible, w.now).Groups[0].NearestMiss.Failed[0]
		if !strings.HasSuffix(why, want) {
			t.Errorf("the explanation is %q, want it to end with %q", why, want)
		}

		problems := Overview(w.snap(), state.ClusterHealth{}, visible, w.now).Problems
		if !slices.ContainsFunc(problems, func(p state.Problem) bool { return strings.Contains(p.Why, want) }) {
			t.Errorf("no problem mentions %q: %+v", want, problems)
		}
	}

	why := Explain(w.snap(), "default", "web", w.now).Groups[0].NearestMiss.Failed[0]
	if strings.Contains(why, "secret") {
		t.Errorf("Explain names a job of another namespace: %s", why)
	}
}

func TestOneOffUsesReservationOfFailedSlot(t *testing.T) {
	slot := slotKey{jobGroup{state.JobKey{Namespace: "default", ID: "db"}, "db"}, 0}
	shell := job("db/exec", func(j *state.Job) { j.ParentID, j.OneOff = "db", &state.OneOff{} })
	spec := newGroupSpec(shell, &shell.TaskGroups[0])

	if r := (slotReservation{slot: slot, tied: true, since: notPromised}); !r.isFor(spec, 0) {
		t.Error("a user cannot repair the data of a failed allocation")
	}
	if r := (slotReservation{slot: slot, tied: true, since: 1}); r.isFor(spec, 0) {
		t.Error("a one-off command takes the capacity of a slot that is being updated")
	}
}

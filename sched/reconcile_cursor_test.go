package sched

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drover-io/drover/sched/internal/garbage"
	"github.com/drover-io/drover/state"
)

// TestCursorInvalidation checks that a cursor is discarded after a restore, a change of term, or any other break in its
// history.
func TestCursorInvalidation(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	w.register(job("web"))
	w.converge()
	if !w.cur.validFor(w.snap()) {
		t.Fatal("the cursor is not valid for its own history")
	}
	for name, change := range map[string]func(*Cursor){
		"another cluster":  func(c *Cursor) { c.cluster = "other" },
		"another term":     func(c *Cursor) { c.term++ },
		"a restored state": func(c *Cursor) { c.generation++ },
		"a later state":    func(c *Cursor) { c.index = w.snap().Index() + 1 },
		"the zero cursor":  func(c *Cursor) { *c = Cursor{} },
	} {
		c := w.cur
		change(&c)
		if c.validFor(w.snap()) {
			t.Errorf("%s: the cursor is still valid", name)
		}
	}

	var saved bytes.Buffer
	if err := w.snap().Save(&saved); err != nil {
		t.Fatal(err)
	}
	w.must(state.StopJob{Namespace: "default", JobID: "web", Time: w.now})
	w.converge()
	if err := w.store.Restore(&saved); err != nil {
		t.Fatal(err)
	}
	if w.cur.validFor(w.snap()) {
		t.Error("the cursor is still valid after a restore")
	}
	if plan, _, _ := w.pass(); plan != nil {
		t.Errorf("unexpected plan for the restored state: %v", planLines(w.snap(), plan))
	}
}

// TestCursorIsReusable checks that later passes do not modify a cursor.
func TestCursorIsReusable(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	w.register(job("web", func(j *state.Job) { j.TaskGroups[0].Count = 2 }))
	w.register(job("huge", func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 9999 }))
	w.converge()
	old := w.cur
	marks, nodes := old.requeue.entries.Len(), old.fleet.nodes[0]
	w.node("b")
	w.register(job("huge", func(j *state.Job) { j.TaskGroups[0].Tasks[0].Resources.MemoryMB = 100 }))
	w.converge()
	if old.requeue.entries.Len() != marks || len(old.fleet.nodes) != 1 || old.fleet.nodes[0] != nodes {
		t.Fatal("a returned cursor was modified")
	}
	w.cur = old
	if n := w.converge(); n != 0 {
		t.Fatalf("an old cursor produced %d plans, want 0", n)
	}
}

func TestGarbageIsCollectedInBatches(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a", func(n *state.Node) {
		n.Resources = state.NodeResources{CPU: 1 << 20, MemoryMB: 1 << 20, DiskMB: 1 << 22}
	})
	w.register(job("once", func(j *state.Job) {
		j.Type = state.JobTypeBatch
		j.TaskGroups[0].Count = 2500
		j.TaskGroups[0].Tasks[0].Resources = state.Resources{CPU: 1, MemoryMB: 10}
	}))
	w.converge()
	for a := range w.snap().Allocs() {
		w.report(a, state.ClientComplete)
	}
	w.now += int64(5 * time.Hour)
	steps := 0
	for {
		cmds, wake := Garbage(w.snap(), w.now)
		if len(cmds) == 0 {
			break
		}
		if n := len(cmds[0].(state.CollectGarbage).Allocs); n > garbage.Batch {
			t.Fatalf("%d rows in one command", n)
		}
		if steps == 0 && wake != w.now {
			t.Error("no wake-up was requested although rows are left")
		}
		w.must(cmds[0])
		if n := w.converge(); n != 0 {
			t.Fatal("completed allocations were run again")
		}
		steps++
	}
	if steps != 2 || w.snap().AllocCount() != 0 || w.snap().JobCount() != 0 {
		t.Errorf("after %d steps, %d allocations and %d jobs remain", steps, w.snap().AllocCount(),
			w.snap().JobCount())
	}
}

// TestTerminalAllocsPerJobAreLimited checks that an allocation that keeps failing cannot fill the state, even within
// the retention period.
func TestTerminalAllocsPerJobAreLimited(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	w.register(job("web", func(j *state.Job) {
		j.TaskGroups[0].ReschedulePolicy = state.ReschedulePolicy{Unlimited: true, Delay: 5 * time.Second,
			DelayFunction: state.DelayConstant}
	}))
	for range 150 {
		w.converge()
		w.report(w.latest("web.web[0]"), state.ClientFailed)
		w.now += int64(5 * time.Second)
	}
	w.converge()
	cmds, _ := Garbage(w.snap(), w.now)
	if len(cmds) != 1 {
		t.Fatal("nothing was collected")
	}
	w.must(cmds[0])
	if got, want := w.snap().AllocCount(), garbage.PerJob+1; got != want {
		t.Errorf("%d allocations are kept, want %d", got, want)
	}
}

func TestGarbageNowIgnoresRetention(t *testing.T) {
	w := newWorld(t, Options{})
	w.node("a")
	for _, name := range []string{"done", "runs"} {
		w.register(job(name, func(j *state.Job) { j.Type = state.JobTypeBatch }))
	}
	w.converge()
	w.report(w.latest("done.done[0]"), state.ClientComplete)
	w.report(w.latest("runs.runs[0]"), state.ClientRunning)
	if cmds, _ := Garbage(w.snap(), w.now); len(cmds) != 0 {
		t.Fatalf("rows were collected within the retention period: %+v", cmds)
	}
	before := w.snap().LatestTime()
	for _, cmd := range GarbageNow(w.snap(), w.now) {
		w.must(cmd)
	}
	if s := w.snap(); s.JobCount() != 1 || s.AllocCount() != 1 || s.Job("default", "runs") == nil {
		t.Errorf("%d jobs and %d allocations are left", s.JobCount(), s.AllocCount())
	}
	if now := w.snap().LatestTime(); now > max(before, w.now) {
		t.Error("GarbageNow advanced the cluster time")
	}
	if cmds := GarbageNow(w.snap(), w.now); len(cmds) != 0 {
		t.Errorf("a second collection returned %+v", cmds)
	}
}

// TestJobsAreOrderedByPriority checks that pending and changed jobs are merged in priority order, without duplicates.
func TestJobsAreOrderedByPriority(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld(t, Options{})
		w.pass()
		for i := range rapid.IntRange(0, 12).Draw(t, "jobs") {
			register := func() {
				w.register(job(fmt.Sprintf("j%d", i), func(j *state.Job) {
					j.Priority = rapid.IntRange(1, 3).Draw(t, "priority")
				}))
			}
			register()
			if rapid.Bool().Draw(t, "left") {
				w.cur.requeue.setPending(state.JobKey{Namespace: "default", ID: fmt.Sprintf("j%d", i)})
				if rapid.Bool().Draw(t, "changed") {
					register()
				}
			}
		}
		want := slices.Collect(w.snap().Jobs())
		slices.SortFunc(want, func(a, b *state.Job) int {
			return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.CreateIndex, b.CreateIndex))
		})
		if _, got := w.cur.advance(w.snap(), w.now); !slices.Equal(got, want) {
			t.Fatalf("got %d jobs, want %d in priority order", len(got), len(want))
		}
	})
}

// trickleWorld places the given number of jobs with count allocations each. It also returns node reports that mark the
// allocations as running, shuffled and split into batches.
func trickleWorld(tb testing.TB, jobs, count, batches int) (w *world, reports [][]state.NodeReport) {
	w = fleetWorld(tb, 1000)
	for i := range jobs {
		w.index++
		j := job(fmt.Sprintf("job%d", i), func(j *state.Job) {
			g := &j.TaskGroups[0]
			g.Count = count
			g.EphemeralDisk.SizeMB = 10
			g.Tasks[0].Resources.CPU = 10
			g.Tasks[0].Resources.MemoryMB = 10
			g.Tasks[0].LogConfig = state.LogConfig{MaxFiles: 1, MaxFileSizeMB: 1}
		})
		w.store.ApplyCommand(w.index, w.term, state.RegisterJob{Time: w.now, Job: j})
	}
	w.converge()
	var all []*state.Alloc
	for a := range w.snap().Allocs() {
		all = append(all, a)
	}
	rng := rand.New(rand.NewPCG(1, 2))
	rng.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
	for chunk := range slices.Chunk(all, (len(all)+batches-1)/batches) {
		var nodes []state.NodeReport
		for _, a := range chunk {
			w.seqs++
			runs := []state.AllocReport{{ID: a.ID, Status: state.ClientRunning}}
			nodes = append(nodes, state.NodeReport{NodeID: a.NodeID, Boot: 1, Seq: w.seqs, Allocs: runs})
		}
		reports = append(reports, nodes)
	}
	return w, reports
}

// TestRunningReportDoesNotRequeue checks that a report of running allocations triggers an evaluation only for jobs that
// are waiting for it.
func TestRunningReportDoesNotRequeue(t *testing.T) {
	w, reports := trickleWorld(t, 3, 20, 4)
	for i, nodes := range reports {
		if i == 1 {
			w.register(job("job1", func(j *state.Job) { // a new version starts a rolling update
				g := &j.TaskGroups[0]
				*g = *w.snap().Job("default", "job1").Group("job1")
				g.Tasks = slices.Clone(g.Tasks)
				g.Tasks[0].Config = map[string]any{"image": "v2"}
			}))
		}
		w.must(state.Report{Time: w.now, Nodes: nodes})
		_, dirty := w.cur.advance(w.snap(), w.now)
		var names []string
		for _, j := range dirty {
			names = append(names, j.ID)
		}
		want := []string{"job1"}
		if i == 0 {
			want = nil
		}
		if !slices.Equal(names, want) {
			t.Errorf("after report %d, jobs %v are evaluated, want %v", i, names, want)
		}
		w.converge()
	}
}

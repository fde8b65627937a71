package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/sched/internal/garbage"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status"
)

// keptWorld has one node, and at first only the batch job web, which is not retried.
type keptWorld struct{ healthWorld }

func once(j *state.Job) {
	j.Type, j.TaskGroups[0].ReschedulePolicy = state.JobTypeBatch, state.ReschedulePolicy{
		Delay: 5 * time.Second, DelayFunction: state.DelayConstant,
	}
}

func nightly(j *state.Job) { j.Periodic = &state.Periodic{Spec: "0 1 * * *", Enabled: true} }

func newKeptWorld(t *testing.T, change ...func(*state.Job)) keptWorld {
	w := keptWorld{healthWorld{newWorld(t, Options{}), t}}
	w.node("a")
	w.register(job("web", append(change, once)...))
	return w
}

// nextNight launches the run of the next day, and returns its ID.
func (w keptWorld) nextNight() string {
	w.now += int64(24 * time.Hour)
	(&story{w: w.world}).launch()
	w.converge()
	return state.PeriodicID("web", w.snap().Job("default", "web").Runs.Until)
}

func (w keptWorld) reportJob(id, status string) {
	w.converge()
	for a := range w.snap().AllocsByJob("default", id) {
		w.report(a, status)
	}
	w.converge()
}

func (w keptWorld) stopJob(id string, purge bool) {
	w.must(state.StopJob{Namespace: "default", JobID: id, Purge: purge, Time: w.now})
	w.converge()
	w.syncNodes()
}

// keeps collects what would be garbage in a month, and checks the remaining jobs.
func (w keptWorld) keeps(forced bool, want ...string) {
	w.t.Helper()
	for range 3 {
		cmds, _ := garbage.Collect(w.snap(), w.now+int64(720*time.Hour), forced)
		for _, cmd := range cmds {
			rows := cmd.(state.CollectGarbage)
			rows.Time, rows.Any = w.now, true
			w.must(rows)
		}
	}

	var got []string
	for j := range w.snap().Jobs() {
		got = append(got, j.ID)
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("the jobs %v are kept, want %v", got, want)
	}
}

// reports checks the subjects of the cluster's problems.
func (w keptWorld) reports(want ...string) {
	w.t.Helper()
	o := Overview(w.snap(), healthyServers(), allNamespaces, w.now)
	if !slices.EqualFunc(o.Problems, want, func(p state.Problem, id string) bool { return p.Subject.ID == id }) {
		w.t.Errorf("the problems are %q, want those of %v", strings.Join(problems(o), "; "), want)
	}
}

func TestPeriodicJobFailsUntilARunSucceeds(t *testing.T) {
	w := newKeptWorld(t, nightly)
	failed := w.nextNight()
	w.reportJob(failed, state.ClientFailed)
	w.keeps(true, "web", failed)
	w.is("run_failing error: scheduled; last run failed")
	w.reports(failed)

	stopped := w.nextNight()
	w.reports(failed)
	w.stopJob(stopped, false)
	w.reports(failed)
	w.keeps(false, "web", failed)

	complete := w.nextNight()
	w.reportJob(complete, state.ClientComplete)
	w.reports()
	w.keeps(false, "web", complete)
	w.keeps(true, "web")
	w.reports()
}

func TestForcedCollectionKeepsStoppedServices(t *testing.T) {
	w := keptWorld{healthWorld{newWorld(t, Options{}), t}}
	w.node("a")
	w.register(job("web"))
	w.reportJob("web", state.ClientRunning)
	w.stopJob("web", false)
	w.reportJob("web", state.ClientComplete)
	w.keeps(true, "web")
}

func TestForcedCollectionRevealsNoEarlierFailure(t *testing.T) {
	w := newKeptWorld(t, nightly)
	stuck, complete := w.nextNight(), w.nextNight()
	w.reportJob(complete, state.ClientComplete)
	w.keeps(true, "web", complete, stuck)
	w.reports()

	w.reportJob(stuck, state.ClientFailed)
	w.must(GarbageNow(w.snap(), w.now)[0])
	w.reports()
	w.keeps(true, "web")
}

func TestForcedCollectionKeepsTheDurationOfASlowRun(t *testing.T) {
	w := newKeptWorld(t, nightly, func(j *state.Job) { j.Periodic.ProhibitOverlap = true })
	quick := w.nextNight()
	w.now += int64(10 * time.Minute)
	w.reportJob(quick, state.ClientComplete)
	w.keeps(true, "web")

	slow := w.nextNight()
	w.nextNight()
	w.reportJob(slow, state.ClientComplete)
	w.keeps(true, "web", slow)

	w.reportJob(w.nextNight(), state.ClientRunning)
	w.nextNight()
	w.reports()
}

func TestRemovingANodeResolvesNoSysbatchRun(t *testing.T) {
	for _, status := range []string{state.ClientFailed, state.ClientRunning} {
		w := newKeptWorld(t)
		w.stopJob("web", true)
		w.register(job("web", nightly, func(j *state.Job) {
			j.Type, j.TaskGroups[0].ReschedulePolicy = state.JobTypeSysBatch, state.ReschedulePolicy{}
			j.KeepFor = 168 * time.Hour
		}))
		w.node("b")
		run := w.nextNight()
		for a := range w.snap().AllocsByJob("default", run) {
			w.report(a, map[string]string{"a": state.ClientComplete, "b": status}[a.NodeID])
		}

		w.must(state.RemoveNode{NodeID: "b", Name: "b", Time: w.now})
		w.converge()
		w.keeps(true, "web", run)
		w.reports(run)

		next := w.nextNight()
		w.keeps(true, "web", next, run)
		w.reports(run)
		w.reportJob(next, state.ClientComplete)
		w.reports()
	}
}

func TestLostRunThatCannotBePlacedIsOneProblem(t *testing.T) {
	w := newKeptWorld(t, nightly)
	run := w.nextNight()
	w.reportJob(run, state.ClientRunning)
	w.must(state.RemoveNode{NodeID: "a", Name: "a", Time: w.now})
	w.converge()

	o := Overview(w.snap(), healthyServers(), allNamespaces, w.now)
	if len(o.Problems) != 1 || o.Problems[0].What != "its allocation cannot be placed" || o.Allocs.Wanted != 1 {
		t.Errorf("the problems are %q, and %d allocations are wanted", problems(o), o.Allocs.Wanted)
	}
}

func TestStoppedPeriodicJobKeepsItsOutcome(t *testing.T) {
	w := newKeptWorld(t, nightly)
	failed := w.nextNight()
	w.reportJob(failed, state.ClientFailed)
	w.stopJob("web", false)
	w.keeps(false, "web", failed)
	w.reports()
	if o := Overview(w.snap(), healthyServers(), allNamespaces, w.now); o.Allocs.Wanted+o.Allocs.Failed > 0 {
		t.Errorf("the resolved failure is counted: %+v", o.Allocs)
	}

	w.register(job("web", nightly, once))
	w.reports(failed)

	w.stopJob("web", true)
	w.register(job("web", nightly, once))
	w.reports()
	w.keeps(false, "web")

	w.stopJob("web", false)
	w.keeps(true, "web")
}

func TestParameterizedJobKeepsOnlyAFailure(t *testing.T) {
	w := newKeptWorld(t, func(j *state.Job) {
		j.ParameterizedJob = &state.ParameterizedJob{Payload: state.PayloadOptional}
	})
	dispatch := func(name, token, status string) string {
		id := state.DispatchID("web", "", 1, name)
		w.must(state.DispatchJob{Namespace: "default", JobID: "web", RunID: id, IdempotencyToken: token, Time: w.now})
		w.reportJob(id, status)
		return id
	}

	failed := dispatch("a", "", state.ClientFailed)
	w.keeps(false, "web", failed)
	w.reports(failed)

	dispatch("b", "", state.ClientComplete)
	w.keeps(false, "web")
	failed = dispatch("c", "token", state.ClientFailed)
	dispatch("repeated", "token", state.ClientComplete)
	w.keeps(false, "web", failed)
	w.reports(failed)

	w.now += int64(state.DefaultKeepFor)
	failed = dispatch("d", "token", state.ClientFailed)
	w.keeps(false, "web", failed)
	w.keeps(true, "web")
}

func TestStoppingAFailedRunDismissesEarlierOnes(t *testing.T) {
	w := newKeptWorld(t, nightly)
	w.reportJob(w.nextNight(), state.ClientFailed)
	second := w.nextNight()
	w.reportJob(second, state.ClientFailed)
	w.stopJob(second, false)
	w.reports()
	w.keeps(false, "web", second)
	w.keeps(true, "web")
}

func TestReplacedRunHasNotSucceeded(t *testing.T) {
	w := newKeptWorld(t, nightly, func(j *state.Job) { j.Periodic.Overlap = state.OverlapReplace })
	hung := w.nextNight()
	w.reportJob(hung, state.ClientRunning)
	w.nextNight()
	w.syncNodes()
	next := w.nextNight()

	w.keeps(true, "web", next, hung)
	w.is("run_failing error: scheduled; 1 active run; last run was replaced")
	w.reports(hung)
	if len(slices.Collect(w.snap().AllocsByJob("default", hung))) == 0 {
		t.Error("the allocations with the logs were collected")
	}

	w.stopJob(hung, false)
	w.reports()

	w.reportJob(next, state.ClientFailed)
	w.must(state.StopJob{Namespace: "default", JobID: next, Replaced: true, Time: w.now})
	w.is("run_failing error: scheduled; last run failed")
}

func TestNewestFailedBatchJobsAreKept(t *testing.T) {
	w := newKeptWorld(t, func(j *state.Job) { j.KeepFor = time.Hour })
	w.reportJob("web", state.ClientFailed)
	w.keeps(false)

	var ids []string
	for i := range garbage.MaxKeptFailures + 1 {
		w.now++
		ids = append(ids, fmt.Sprintf("build-%03d", i))
		w.register(job(ids[i], once))
		w.reportJob(ids[i], state.ClientFailed)
	}
	w.keeps(false, ids[1:]...)

	w.stopJob(ids[1], false)
	w.keeps(false, ids[2:]...)
	w.keeps(true)
}

func TestMissedRunIsAProblem(t *testing.T) {
	w := newKeptWorld(t, nightly, func(j *state.Job) { j.Periodic.ProhibitOverlap = true })
	w.now += int64(24 * time.Hour)
	w.reports()
	w.now += int64(time.Minute)
	w.reports("web")

	slow := w.nextNight()
	w.reportJob(slow, state.ClientRunning)
	w.reports()
	w.nextNight()
	w.reports("web")
	w.reportJob(slow, state.ClientComplete)
	w.reports()

	w.reportJob(w.nextNight(), state.ClientRunning)
	w.nextNight()
	w.reports() // the previous run took as long
	w.nextNight()
	w.reports("web")
}

func TestTimedOutRunHasNotSucceeded(t *testing.T) {
	w := newKeptWorld(t, nightly)
	slow := w.nextNight()
	task := state.TaskState{State: state.TaskDead, Events: []state.TaskEvent{{Type: state.TaskEventTimedOut}}}
	for a := range w.snap().AllocsByJob("default", slow) {
		w.seqs++
		r := state.AllocReport{ID: a.ID, Status: state.ClientComplete, Tasks: map[string]state.TaskState{"main": task}}
		w.must(state.Report{Time: w.now, Nodes: []state.NodeReport{{
			NodeID: a.NodeID, Boot: w.snap().Node(a.NodeID).Boot, Seq: w.seqs, Allocs: []state.AllocReport{r},
		}}})
	}
	w.keeps(true, "web", slow)
	w.is("run_failing error: scheduled; last run timed out")
	w.reports(slow)

	w.reportJob(w.nextNight(), state.ClientComplete)
	w.reports()
}

func TestActiveRunDoesNotHideAStuckOne(t *testing.T) {
	w := newKeptWorld(t, nightly)
	stuck, next := w.nextNight(), w.nextNight()
	w.reportJob(next, state.ClientRunning)
	w.reports(stuck)
	w.reportJob(next, state.ClientComplete)
	w.reports()
}

func TestKeptFailureDoesNotPreventTheNextSubmission(t *testing.T) {
	w := newKeptWorld(t)
	w.reportJob("web", state.ClientFailed)
	w.register(job("web", once))
	w.is("failed error: failed")

	w.now += int64(state.DefaultKeepFor)
	w.register(job("web", once))
	w.converge()
	w.is("starting info: pending")
}

func TestRetryThatCannotBePlacedIsCountedOnce(t *testing.T) {
	w := newKeptWorld(t)
	w.register(job("web", once, func(j *state.Job) { j.TaskGroups[0].ReschedulePolicy.Unlimited = true }))
	w.reportJob("web", state.ClientFailed)
	w.must(state.SetEligibility{NodeID: "a", Eligibility: state.NodeIneligible, Time: w.now})
	w.now += int64(time.Minute)
	w.converge()

	if o := Overview(w.snap(), healthyServers(), allNamespaces, w.now); o.Allocs.Wanted != 1 {
		t.Errorf("%d allocations are wanted: %q", o.Allocs.Wanted, problems(o))
	}
}

func TestSysbatchRunDoesNotRepeatOnANodeThatReturns(t *testing.T) {
	for status, want := range map[string]string{
		state.ClientRunning:  "run_failing error: scheduled; last run lost a node",
		state.ClientFailed:   "run_failing error: scheduled; last run lost a node", // it has a retry left
		state.ClientComplete: "scheduled ok: scheduled",
	} {
		w := newKeptWorld(t)
		w.stopJob("web", true)
		w.register(job("web", nightly, once, func(j *state.Job) {
			j.Type, j.KeepFor, j.TaskGroups[0].ReschedulePolicy.Unlimited = state.JobTypeSysBatch, 168*time.Hour, true
		}))
		w.node("b")
		run := w.nextNight()
		for a := range w.snap().AllocsByJob("default", run) {
			w.report(a, map[string]string{"a": state.ClientComplete, "b": status}[a.NodeID])
		}

		for _, event := range []func(){
			func() { w.status("b", state.NodeStatusDown) },
			func() { w.rejoin("b") },
			func() { w.node("b", func(n *state.Node) { n.Resources.MemoryMB = 1 }) },
		} {
			event()
			w.now += int64(48 * time.Hour)
			w.converge()
			w.syncNodes()
			w.converge()
			w.is(want)
		}
		if n := len(slices.Collect(w.snap().AllocsByJob("default", run))); n != 2 {
			t.Errorf("%s: the run has %d allocations, want 2", status, n)
		}
		if blocked := w.snap().Job("default", run).Blocked; blocked != nil {
			t.Errorf("%s: the run waits for capacity: %+v", status, blocked)
		}
	}
}

// loseNodeB completes a sysbatch job on node a, gives it a status on node b, and leaves b down for two days.
func (w keptWorld) loseNodeB(id, status string) {
	w.converge()
	for a := range w.snap().AllocsByJob("default", id) {
		w.report(a, map[string]string{"a": state.ClientComplete, "b": status}[a.NodeID])
	}

	w.status("b", state.NodeStatusDown)
	w.now += int64(48 * time.Hour)
	w.converge()
}

func newSysbatchWorld(t *testing.T, parameters *state.ParameterizedJob) keptWorld {
	w := newKeptWorld(t)
	w.stopJob("web", true)
	w.register(job("web", once, func(j *state.Job) {
		j.Type, j.TaskGroups[0].ReschedulePolicy.Unlimited = state.JobTypeSysBatch, true
		j.ParameterizedJob = parameters
	}))
	w.node("b")
	return w
}

func TestDispatchedRunThatLosesANodeHasFailed(t *testing.T) {
	for _, clientStatus := range []string{state.ClientRunning, state.ClientFailed} {
		w := newSysbatchWorld(t, &state.ParameterizedJob{Payload: "optional"})
		run := state.DispatchID("web", "", 1, "a")
		w.must(state.DispatchJob{Namespace: "default", JobID: "web", RunID: run, Time: w.now})
		w.loseNodeB(run, clientStatus)
		w.is("run_failing error: waiting for dispatch; last run lost a node")

		w.rejoin("b")
		w.syncNodes()
		w.converge()
		w.keeps(true, "web", run)
		w.reports(run)
		if c := status.OfJob(w.snap(), w.snap().Job("default", run)); c.Summary != "failed; lost a node" {
			t.Errorf("%s: the run is %q", clientStatus, c.Summary)
		}
	}
}

func TestSysbatchJobWaitsForANodeUntilItIsRemoved(t *testing.T) {
	w := newSysbatchWorld(t, nil)
	w.loseNodeB("web", state.ClientRunning)
	w.is("degraded warning: pending (1 of 2 complete); node lost")

	w.must(state.RemoveNode{NodeID: "b", Time: w.now})
	w.converge()
	w.is("complete ok: complete")
}

func TestSysbatchJobDoesNotRepeatOnANodeThatReturns(t *testing.T) {
	w := newSysbatchWorld(t, nil)
	w.loseNodeB("web", state.ClientComplete)
	w.rejoin("b")
	w.converge()
	w.is("complete ok: complete")
}

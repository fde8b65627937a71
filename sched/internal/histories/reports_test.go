package histories

import (
	"slices"

	"github.com/drover-io/drover/health"
	"github.com/drover-io/drover/sched"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/verdict"
)

// The third property: what Drover tells its users agrees with what happens.

func (w *world) verdict() state.Verdict {
	return verdict.Of(w.snap, w.app(), w.now, sched.Explain, verdict.Query{Goal: verdict.Deployed})
}

// problems returns the job's problems in the health overview, at the last moment at which the world is still settled.
func (w *world) problems() []state.Problem {
	at := w.now + int64(settleTime)
	if w.wake != 0 {
		at = max(w.now, min(at, w.wake-1))
	}

	cluster := state.ClusterHealth{Leader: "leader", Voters: 1}
	in := health.Input{Snap: w.snap, Now: at, Scheduler: sched.NewInspector(w.snap, at)}
	overview := in.Overview(cluster, func(string) bool { return true }, nil)
	return slices.DeleteFunc(overview.Problems, func(p state.Problem) bool {
		isService := p.Subject.Type == "service"
		return p.Subject.ID != subject && !isService
	})
}

// checkSuccess checks that the verdict is not success unless every slot is ready with the current version.
func (w *world) checkSuccess(v state.Verdict) {
	if v.Code != state.VerdictSucceeded || w.periodic {
		return
	}

	j := w.app()
	if len(j.Constraints) > 0 {
		// Without a working node, a system job has nothing to deploy. Without deployments, allocations that were
		// updated in place count as current even on excluded nodes.
		updatedInPlace := j.Rollout == nil && !slices.ContainsFunc(w.allocs(), func(a *state.Alloc) bool {
			return isLive(w.snap, a) && a.JobVersion != j.Version
		})
		if w.wanted(mainGroup) > 0 && !updatedInPlace {
			w.violate("verdict/success", "v%d has succeeded, although it matches no node", j.Version)
		}
		return
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		current := map[int]bool{}
		for _, a := range w.allocs() {
			if a.TaskGroup == g.Name && isReady(w.snap, a) && w.programOf(a) == programOf(g) {
				current[a.Index] = true
			}
		}
		if len(current) < w.wanted(g.Name) {
			w.violate("verdict/success", "v%d has succeeded with %d of %d ready in group %s", j.Version, len(current),
				w.wanted(g.Name), g.Name)
		}
	}
}

// checkSettledReports checks the verdict and the health overview of a settled world.
func (w *world) checkSettledReports() {
	j := w.app()
	if w.periodic || j.Stop {
		return
	}

	v := w.verdict()
	w.checkSuccess(v)
	if v.Code == state.VerdictInProgress && w.wake == 0 && !w.isPaused() {
		w.violate("verdict/ends", "nothing will happen any more, but the verdict is in progress: %s", v.Reason)
	}

	isBad := !programOf(j.Group(mainGroup)).works() || len(j.Constraints) > 0
	if isBad && w.wanted(mainGroup) > 0 && !w.hasFault() && len(w.problems()) == 0 {
		w.violate("health/bad-version", "v%d cannot work, but the job has no problem", j.Version)
	}

	for _, g := range j.TaskGroups {
		ready, wanted := len(w.readySlots(subject, g.Name)), w.wanted(g.Name)
		if ready < wanted && len(w.problems()) == 0 {
			w.violate("health/silent", "group %s has %d of %d ready, but the job has no problem", g.Name, ready, wanted)
		}
	}
}

// checkConvergedReports checks the verdict and the health overview of a job that runs as its file says.
func (w *world) checkConvergedReports() {
	if v := w.verdict(); v.Code != state.VerdictSucceeded {
		w.violate("verdict/converged", "the job has converged, but the verdict is %s: %s", v.Code, v.Reason)
	}
	if problems := w.problems(); len(problems) > 0 {
		w.violate("health/converged", "the job has converged, but has the problem %q", problems[0].Title)
	}
}

// checkDryRun compares the dry run of a good file on a settled world with the settled result of submitting it.
func (w *world) checkDryRun(before *world) {
	if w.periodic || w.revoked || !w.submitted.works() {
		return
	}

	plan := sched.DefaultOptions().DryRun(before.snap, w.job(w.submitted), before.now)
	var sum state.GroupPlan
	for _, g := range plan.Groups {
		sum.Unplaced += g.Unplaced
		sum.Replace += g.Replace + g.Stop
	}

	replaced := 0
	for _, a := range before.allocs() {
		if isReady(before.snap, a) && w.snap.Alloc(a.ID).TerminalDesired() {
			replaced++
		}
	}

	hasCanary := w.app().Group(mainGroup).Update.Canary > 0 // the dry run ends at the promotion
	switch converged := w.runsExactly(w.job(w.submitted)); {
	case replaced > sum.Replace && !hasCanary:
		w.violate("dry-run/stops", "the dry run stops or replaces %d allocations, but %d are", sum.Replace, replaced)
	case converged && sum.Unplaced > 0 && w.drainedNode() == nil:
		w.violate("dry-run/unplaced", "the dry run cannot place %d allocations, but all are placed", sum.Unplaced)
	case !converged && sum.Unplaced == 0 && !w.awaitsPromotion() && !w.hasFault():
		w.violate("dry-run/placed", "the dry run places everything, but the job does not converge")
	}
}

// checkDrainPlan compares the dry run of a drain on a settled world with the settled result of the drain.
func (w *world) checkDrainPlan(before *world) {
	if w.revoked || w.hasRival() || !before.runsExactly(before.app()) {
		return
	}

	plan := sched.DefaultOptions().PlanDrain(before.snap, w.drainedNode().ID, state.Drain{}, before.now)

	// Replicas are interchangeable, so only the numbers have to agree.
	predicted, left := 0, 0
	for _, step := range plan.Allocs {
		if step.Does == state.DrainMoves || step.Does == state.DrainStops {
			predicted++
		}
		if w.snap.Alloc(step.AllocID).TerminalDesired() {
			left++
		}
	}
	if predicted != left {
		w.violate("dry-run/drain", "the dry run moves or stops %d allocations, but the drain %d", predicted, left)
	}
}

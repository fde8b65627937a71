package sched

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/drover-io/drover/state"
)

// DryRun predicts the effect of registering a job now. It runs the same pass as Reconcile on the job as it would be
// stored. Allocations that later steps of the rollout would replace are listed but not placed.
func (o Options) DryRun(snap *state.Snapshot, job *state.Job, now int64) *state.PlanView {
	old := snap.Job(job.Namespace, job.ID)
	next, _ := snap.With(snap.Index()+1, snap.LeadTerm(), state.RegisterJob{Job: job, Time: now})
	row := next.Job(job.Namespace, job.ID)
	if row == nil { // the job would be rejected
		row = job
	}
	return newDryPass(next, now, o.orDefault().Algorithm).view(old, row, snap.Index())
}

// DryRunAll is like DryRun for jobs that are applied together. Resources assigned to a job are unavailable to jobs of
// lower priority. The views are in the order of cmd.Jobs.
func (o Options) DryRunAll(snap *state.Snapshot, cmd state.ApplyJobs, now int64) ([]*state.PlanView, error) {
	next, result := snap.With(snap.Index()+1, snap.LeadTerm(), cmd)
	if err, refused := result.(error); refused {
		return nil, err
	}
	order := make([]int, len(cmd.Jobs))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Compare(cmd.Jobs[b].Job.Priority, cmd.Jobs[a].Job.Priority)
	})
	p := newDryPass(afterExit(next, cmd.Stops, now), now, o.orDefault().Algorithm)
	views := make([]*state.PlanView, len(cmd.Jobs))
	for _, i := range order {
		j := cmd.Jobs[i].Job
		old := snap.Job(j.Namespace, j.ID)
		views[i] = p.view(old, next.Job(j.Namespace, j.ID), snap.Index())
		if old == nil || len(views[i].Diff) > 0 {
			views[i].Outcome = forecastOutcome(p.snap, p.snap.Job(j.Namespace, j.ID), old, now, p.algorithm)
		}
	}
	return views, nil
}

// afterExit returns a private snapshot in which the allocations of stopped jobs have exited on all reachable nodes, and
// so have released their resources, volumes and quota.
func afterExit(snap *state.Snapshot, stopped []state.JobAt, now int64) *state.Snapshot {
	exits := state.Report{Time: now}
	for _, j := range stopped {
		for a := range snap.AllocsByJob(j.Namespace, j.ID) {
			if n := snap.Node(a.NodeID); snap.Holds(a) && n.Status == state.NodeStatusReady {
				exits.Nodes = append(exits.Nodes, state.NodeReport{
					NodeID: n.ID, Boot: n.Boot, Seq: math.MaxUint64,
					Allocs: []state.AllocReport{{ID: a.ID, Status: state.ClientComplete}},
				})
			}
		}
	}

	if len(exits.Nodes) > 0 {
		snap, _ = snap.With(snap.Index()+1, snap.LeadTerm(), exits) // a rejected report changes nothing
	}
	return snap
}

// view plans the job row, which replaced old after the index since, and describes the result.
func (p *pass) view(old, row *state.Job, since uint64) *state.PlanView {
	from := p.builder.mark()
	out := p.planJob(p.stillBlocked(afterBefore(row), old))
	defer p.settleReservations(&out, from)

	view := &state.PlanView{Diff: state.DiffJobs(old, row)}
	if old != nil {
		view.JobModifyIndex = old.JobModifyIndex
	}
	for _, s := range out.diff.stops {
		view.Stops = append(view.Stops, p.stopped(s.alloc, s.description.text))
	}
	for i := range out.groups {
		g := &out.groups[i]
		view.Groups = append(view.Groups, p.planGroup(&out, g, view))
		if g.retained {
			p.planRetained(g, &view.Groups[i], view)
		}
		if own, _ := row.BeforeTask(); row.Rollout.AwaitsBefore() && own.Name == g.spec.group.Name {
			plan := &view.Groups[i]
			plan.Rollout = strings.TrimSpace("Runs the before_deploy command first. " + plan.Rollout)
		}
		snapshots := describeSnapshots(out.diff.snap, row, g.spec.group)
		view.Groups[i].Rollout = strings.TrimSpace(snapshots + view.Groups[i].Rollout)
	}
	for _, a := range out.diff.live {
		if a.InPlace > since {
			countInPlace(view.Groups, a.TaskGroup)
		}
	}
	for _, s := range out.diff.stops { // groups that were removed from the job
		if row.Group(s.alloc.TaskGroup) == nil && !row.Predecessor(s.alloc.TaskGroup).Retained() {
			view.Groups = countStop(view.Groups, s.alloc.TaskGroup)
		}
	}
	if out.hasWait(waitForCapacity) {
		view.Explanation = p.explanation(&out)
	}
	view.NewVolumes = out.plannedVolumes()
	if row.StartsRuns() { // only show whether a run would fit
		view.Placements = nil
		view.Groups = slices.DeleteFunc(view.Groups, func(g state.GroupPlan) bool { return g.Unplaced == 0 })
	}
	return view
}

// stillBlocked returns a job as its second pass sees it if the previous version, which may be nil, is blocked and has
// lost a node. Only that pass updates around the slots that are stranded.
func (p *pass) stillBlocked(job, old *state.Job) *state.Job {
	if old == nil || old.Blocked == nil || job.Blocked != nil || job.Rollout == nil {
		return job
	}

	isLost := func(a *state.Alloc) bool { return p.snap.ClientStatus(a) == state.ClientLost }
	if !slices.ContainsFunc(slices.Collect(p.snap.AllocsByJob(job.Namespace, job.ID)), isLost) {
		return job
	}

	blocked := *job
	blocked.Blocked = old.Blocked
	return &blocked
}

// planGroup counts the changes to one group and adds its allocations to the view.
func (p *pass) planGroup(out *outcome, g *groupOutcome, view *state.PlanView) state.GroupPlan {
	gp := state.GroupPlan{
		TaskGroup: g.spec.group.Name,
		Ignore:    g.keep + g.finished + g.delayed + len(g.waits[waitForStop]), Unplaced: len(g.unplaced()),
	}
	if s := out.diff.job.Scaled[gp.TaskGroup]; s.Count != s.Declared {
		gp.Scaling = fmt.Sprintf("%d (scaled; the job file has %d)", s.Count, s.Declared)
	}
	later, placements, inPlace := g.deferredSteps()
	gp.Replace, gp.InPlace = len(later)+len(g.waits[waitForStopFirst]), inPlace
	for _, s := range out.diff.stops {
		if s.alloc.TaskGroup == gp.TaskGroup {
			gp.Stop++
		}
	}
	for _, r := range g.placed {
		n := p.capacity.fleet.nodes[r.pos].node
		c := state.PlannedCopy{
			Name: state.CopyName(out.diff.job.ID, gp.TaskGroup, r.index), NodeID: n.ID, NodeName: n.Name,
			Reason: "new allocation",
		}
		if r.kind == requestMissing {
			gp.Place++
		} else {
			gp.Replace++
		}
		if r.alongside != nil {
			c.AllocID = r.alongside.ID
			c.Reason = r.description.text + "; the old allocation runs until the new one is healthy"
		}
		if r.stop != nil {
			c.AllocID, c.Reason = r.stop.ID, r.description.text
			view.Stops = append(view.Stops, p.stopped(r.stop, r.description.text))
		}
		view.Placements = append(view.Placements, c)
		for _, a := range r.evicts {
			view.Preemptions = append(view.Preemptions, p.preempted(a, c.Name))
		}
		gp.Preempt += len(r.evicts)
	}
	for _, r := range g.waits[waitForStopFirst] {
		reason := r.description.text + "; the replacement is placed after it has stopped"
		view.Stops = append(view.Stops, p.stopped(r.replaced(), reason))
	}
	for _, w := range g.waits[waitToStart] {
		gp.Held, gp.Waits = len(g.slots), append(gp.Waits, w.String())
	}
	gp.Held += placements + g.waits.count(placedLater)
	gp.Waits = append(gp.Waits, g.waits.requestReasons()...)
	if g.batchLimit.queued > 0 {
		gp.Held, gp.Waits = g.batchLimit.queued, append(gp.Waits, g.queueReason())
	}
	if gp.Replace > 0 || g.rollout.Canarying() {
		gp.Rollout, gp.Downtime = g.describeStrategy(), g.hasDowntime(&gp)
	}
	gp.Resizing = g.describeResizing(out.diff)
	gp.Stop += g.waits.count(stopsLater)
	for _, r := range append(later, g.waits.requests(waitForSuccessor)...) {
		view.Later = append(view.Later, p.stopped(r.replaced(), r.description.text))
	}
	return gp
}

// hasDowntime reports whether the replacements of a plan stop all of the group's allocations before one is ready.
func (g *groupOutcome) hasDowntime(gp *state.GroupPlan) bool {
	u, count := &g.spec.group.Update, len(g.slots)
	if state.RunsToEnd(g.spec.job.Type) || gp.Replace == 0 || gp.Ignore+gp.InPlace > 0 {
		return false
	}

	stopsNow := len(g.waits[waitForStopFirst])
	for _, r := range g.placed {
		if r.stop != nil {
			stopsNow++
		}
	}

	surge, _ := g.spec.asUpdated.Surge()
	startsFirst := g.system == nil && surge > 0 && !g.passesImageVolumes()
	switch {
	case u.Recreate, u.MaxParallel == 0, stopsNow >= gp.Replace: // even a surge stops first if there is no room
		return true
	case g.rollout.Canarying(), startsFirst:
		return false
	}
	return u.MaxParallel >= count
}

// deferredSteps sorts out the requests that wait for their turn. It returns the allocations that they replace, and how
// many are for empty slots. inPlace is the number of resizes in place, now or later.
func (g *groupOutcome) deferredSteps() (replacements []request, placements, inPlace int) {
	updated := map[*state.Alloc]bool{}
	for _, rep := range g.replacements {
		if rep.resizes {
			updated[rep.old] = true
		}
	}

	for _, r := range g.waits.requests(waitForTurn) {
		if r.kind == requestMissing && r.alongside == nil {
			placements++
		} else if !updated[r.replaced()] {
			replacements = append(replacements, r)
		}
	}
	return replacements, placements, len(updated)
}

// resized returns the number of allocations that are resized in place, now or later.
func (g *groupOutcome) resized() (n int) {
	for i := range g.replacements {
		if g.replacements[i].resizes {
			n++
		}
	}
	return n
}

// describeResizing returns sentences on how the group's allocations get new amounts of CPU and memory.
func (g *groupOutcome) describeResizing(d *jobDiff) (notes []string) {
	switch n := g.resized(); {
	case n > 0 && g.waits.has(waitForResize):
		notes = append(notes, fmt.Sprintf("Resizes %d in place, %d at a time. No task is restarted.", n,
			max(1, g.spec.group.Update.MaxParallel)))
	case n > 0:
		notes = append(notes, fmt.Sprintf("Resizes %d in place. No task is restarted.", n))
	}
	if slices.ContainsFunc(g.replacements, func(m replacement) bool { return m.resizable && !m.resizes }) {
		notes = append(notes,
			"Replaces the allocations that cannot be resized on their nodes, for lack of capacity or quota.")
	}
	declared := d.job.Group(g.spec.group.Name)
	if g.retained {
		return notes
	}
	for i := range declared.Tasks {
		t := &declared.Tasks[i]
		if g.changesSize(d, t) {
			if reason := d.job.RestartsToResize(declared, t); reason != "" {
				notes = append(notes, fmt.Sprintf("Task %q is not resized in place, because %s.", t.Name, reason))
			}
		}
		for _, p := range t.ScalingPolicies {
			has, unit := t.Resources.Amount(p.Type)
			if n, _ := d.job.ScaledAmount(declared.Name, t, p.Type); n != has {
				notes = append(notes, fmt.Sprintf("Task %q gets %d %s (scaled; the job file has %d).", t.Name, n, unit,
					has))
			}
		}
	}
	return notes
}

// changesSize reports whether a live allocation's version declares other amounts of CPU or memory for a task.
func (g *groupOutcome) changesSize(d *jobDiff, t *state.Task) bool {
	return slices.ContainsFunc(d.live, func(a *state.Alloc) bool {
		v := d.versionOf(a)
		if a.TaskGroup != g.spec.group.Name || v == nil || v.Group(a.TaskGroup).Task(t.Name) == nil {
			return false
		}
		r, want := &v.Group(a.TaskGroup).Task(t.Name).Resources, &t.Resources
		return r.CPU != want.CPU || r.MilliCores != want.MilliCores || r.MemoryMB != want.MemoryMB ||
			r.MemoryMaxMB != want.MemoryMaxMB
	})
}

func (p *pass) preempted(a *state.Alloc, by string) state.PreemptedCopy {
	return state.PreemptedCopy{
		Namespace: a.Namespace, JobID: a.JobID, JobType: a.JobType, TaskGroup: a.TaskGroup, Name: a.Name,
		AllocID: a.ID, NodeID: a.NodeID, NodeName: a.NodeName, Priority: p.snap.PriorityOf(jobOf(a)),
		Resources: a.Resources, For: by,
	}
}

func (p *pass) stopped(a *state.Alloc, reason string) state.PlannedCopy {
	return state.PlannedCopy{Name: a.Name, AllocID: a.ID, NodeID: a.NodeID, NodeName: a.NodeName, Reason: reason}
}

// countInPlace moves one allocation of a group from the unchanged count to the in-place count.
func countInPlace(groups []state.GroupPlan, name string) {
	for i := range groups {
		if g := &groups[i]; g.TaskGroup == name && g.Ignore > 0 {
			g.InPlace, g.Ignore = g.InPlace+1, g.Ignore-1
		}
	}
}

func countStop(groups []state.GroupPlan, name string) []state.GroupPlan {
	for i := range groups {
		if groups[i].TaskGroup == name {
			groups[i].Stop++
			return groups
		}
	}
	return append(groups, state.GroupPlan{TaskGroup: name, Stop: 1})
}

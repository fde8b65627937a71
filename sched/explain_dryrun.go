package sched

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/drover-io/drover/state"
)

// DryRun says what registering a job now would do, changing nothing, in a cluster with the default options.
func DryRun(snap *state.Snapshot, job *state.Job, now int64) *state.PlanView {
	return DefaultOptions().DryRun(snap, job, now)
}

// DryRun says what registering a job now would do, changing nothing: the same pass that Reconcile makes, over the job
// as it would be stored, with the rest of the cluster as it is. What later steps of a roll-out replace is only listed.
func (o Options) DryRun(snap *state.Snapshot, job *state.Job, now int64) *state.PlanView {
	old := snap.Job(job.Namespace, job.ID)
	next, _ := snap.With(snap.Index()+1, snap.LeadTerm(), state.RegisterJob{Job: job, Time: now})
	row := next.Job(job.Namespace, job.ID)
	if row == nil { // it would be refused
		row = job
	}
	return alone(next, now, o.orDefault().Algorithm).view(old, row, snap.Index())
}

// DryRunAll is DryRun for jobs that are applied together: what one takes is not free for those of lower priority. The
// views are in the order of the jobs.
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
	p := alone(next, now, o.orDefault().Algorithm)
	views := make([]*state.PlanView, len(cmd.Jobs))
	for _, i := range order {
		j := cmd.Jobs[i].Job
		views[i] = p.view(snap.Job(j.Namespace, j.ID), next.Job(j.Namespace, j.ID), snap.Index())
	}
	return views, nil
}

// view is what the pass does for a job that was registered after an index, in place of an old one.
func (p *pass) view(old, row *state.Job, since uint64) *state.PlanView {
	out := p.decide(row)
	view := &state.PlanView{Diff: state.DiffJobs(old, row)}
	if old != nil {
		view.JobModifyIndex = old.JobModifyIndex
	}
	for _, s := range out.diff.stops {
		view.Stops = append(view.Stops, p.stopped(s.alloc, s.description))
	}
	blocked := false
	for i := range out.groups {
		g := &out.groups[i]
		view.Groups = append(view.Groups, p.planGroup(&out, g, view))
		blocked = blocked || len(g.unplaced) > 0
	}
	for _, a := range out.diff.live {
		if a.InPlace > since {
			countInPlace(view.Groups, a.TaskGroup)
		}
	}
	for _, s := range out.diff.stops { // of groups that the job no longer has
		if row.Group(s.alloc.TaskGroup) == nil {
			view.Groups = countStop(view.Groups, s.alloc.TaskGroup)
		}
	}
	if blocked {
		view.Explanation = p.explanation(&out)
	}
	if row.StartsRuns() { // it was asked whether a run would fit
		view.Placements = nil
		view.Groups = slices.DeleteFunc(view.Groups, func(g state.GroupPlan) bool { return g.Unplaced == 0 })
	}
	return view
}

// planGroup counts what happens to one group and adds its allocations to the view.
func (p *pass) planGroup(out *outcome, g *groupOutcome, view *state.PlanView) state.GroupPlan {
	gp := state.GroupPlan{
		TaskGroup: g.ask.group.Name,
		Ignore:    g.keep + g.ended + g.waiting + len(g.waits), Unplaced: len(g.unplaced),
	}
	inPlace, later := g.inPlaceAndLater()
	gp.Replace, gp.InPlace = len(later)+len(g.first), inPlace
	for _, s := range out.diff.stops {
		if s.alloc.TaskGroup == gp.TaskGroup {
			gp.Stop++
		}
	}
	for _, r := range g.placed {
		n := p.capacity.fleet.nodes[r.pos].node
		c := state.PlannedCopy{
			Name: out.diff.name(gp.TaskGroup, r.index), NodeID: n.ID, NodeName: n.Name, Reason: "new allocation",
		}
		if r.kind == missing {
			gp.Place++
		} else {
			gp.Replace++
		}
		if r.beside != nil {
			c.AllocID = r.beside.ID
			c.Reason = r.description + ", which serves until it does"
		}
		if r.stop != nil {
			c.AllocID, c.Reason = r.stop.ID, r.description
			view.Stops = append(view.Stops, p.stopped(r.stop, r.description))
		}
		view.Placements = append(view.Placements, c)
		for _, a := range r.evicts {
			view.Preemptions = append(view.Preemptions, p.preempted(a, c.Name))
		}
		gp.Preempt += len(r.evicts)
	}
	for _, r := range g.first {
		why := r.description + "; its replacement is placed once it has stopped"
		view.Stops = append(view.Stops, p.stopped(cmp.Or(r.beside, r.stop), why))
	}
	for _, h := range g.holds {
		gp.Held, gp.Waits = len(g.slots), append(gp.Waits, h.String())
	}
	if g.turns.queued > 0 {
		gp.Held, gp.Waits = g.turns.queued, append(gp.Waits, g.held())
	}
	if gp.Replace > 0 || g.ro.Canarying() {
		gp.Rollout = g.how()
	} else if inPlace > 0 {
		gp.Rollout = fmt.Sprintf("changed checks apply to %d at a time; no task is restarted",
			g.ask.group.Update.MaxParallel)
	}
	for _, r := range later {
		view.Later = append(view.Later, p.stopped(r.beside, r.description))
	}
	return gp
}

// inPlaceAndLater returns how many allocations are updated in place, now or later, and the replacements that wait.
func (g *groupOutcome) inPlaceAndLater() (inPlace int, later []request) {
	updated := map[*state.Alloc]bool{}
	for _, m := range g.movers {
		if m.inPlace {
			updated[m.old] = true
		}
	}
	return len(updated), slices.DeleteFunc(slices.Clone(g.later), func(r request) bool { return updated[r.beside] })
}

func (p *pass) preempted(a *state.Alloc, by string) state.PreemptedCopy {
	return state.PreemptedCopy{
		Namespace: a.Namespace, JobID: a.JobID, JobType: a.JobType, TaskGroup: a.TaskGroup, Name: a.Name,
		AllocID: a.ID, NodeID: a.NodeID, NodeName: a.NodeName, Priority: p.snap.PriorityOf(jobOf(a)),
		Resources: a.Resources, For: by,
	}
}

func (p *pass) stopped(a *state.Alloc, why string) state.PlannedCopy {
	return state.PlannedCopy{Name: a.Name, AllocID: a.ID, NodeID: a.NodeID, NodeName: a.NodeName, Reason: why}
}

// countInPlace counts an allocation that runs on with the new version, where nothing else happens to it.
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

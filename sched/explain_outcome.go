package sched

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
	"github.com/drover-io/drover/volumes/locality"
)

// A dry run shows the first step of a deployment. Whether all services of a Compose project run at its end also depends
// on what the others release and take meanwhile. A forecast stops the allocations that a pass would replace, in a
// private snapshot, and repeats the pass until nothing else stops.

// maxForecastPasses limits the length of a chain of services that each need what the previous one releases.
const maxForecastPasses = 8

// forecast predicts the end of one job's deployment.
type forecast struct {
	old       *state.Job
	start     *state.Snapshot
	algorithm Algorithm
	now       int64
	surged    map[string]map[int]*state.Node // where replacements start alongside their predecessors
}

// forecastOutcome returns the state.PlanView.Outcome of a job that has replaced old in snap, or nil. old is nil for
// a new job.
func forecastOutcome(snap *state.Snapshot, job, old *state.Job, now int64, algorithm Algorithm) *state.PlanOutcome {
	followsDocker := func(g state.TaskGroup) bool { return locality.FollowsDocker(job, &g) }
	if job.Stop || !slices.ContainsFunc(job.TaskGroups, followsDocker) {
		return nil
	}
	return runForecast(snap, job, old, now, algorithm)
}

// Forecast predicts the end of the deployment of a job that has replaced old in snap. It returns nil if it cannot.
func (o Options) Forecast(snap *state.Snapshot, job, old *state.Job, now int64) *state.PlanOutcome {
	return runForecast(snap, job, old, now, o.orDefault().Algorithm)
}

func runForecast(snap *state.Snapshot, job, old *state.Job, now int64, algorithm Algorithm) *state.PlanOutcome {
	f := forecast{old: old, start: snap, algorithm: algorithm, now: now, surged: map[string]map[int]*state.Node{}}
	for range maxForecastPasses {
		p := newDryPass(snap, now, algorithm)
		out := p.planJob(p.stillBlocked(withoutWaits(snap.Job(job.Namespace, job.ID)), old))
		if out.diff.deferred {
			return nil
		}

		next := afterStops(snap, job, f.leaving(p, &out), now)
		if next == nil {
			return f.describe(p, &out)
		}
		snap = next
	}
	return nil
}

// withoutWaits returns a job whose allocations wait neither for dependencies nor for their turn. It omits the groups
// that run to completion, because those release their resources again.
func withoutWaits(j *state.Job) *state.Job {
	j = new(*afterBefore(j))
	j.DependsOn, j.TaskGroups = nil, slices.Clone(j.TaskGroups)
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		if j.AwaitsCompletion(g.Name) {
			g.Count = 0
		}
		if g.Update.MaxParallel > 0 {
			g.Update.MaxParallel = max(g.Update.MaxParallel, j.CountInForce(g))
		}
	}
	for i := range j.TaskGroups {
		j.TaskGroups[i].DependsOn = nil
	}
	return j
}

// leaving returns the stops that a pass makes or prepares.
func (f *forecast) leaving(p *pass, out *outcome) []stop {
	stops := slices.Clone(out.diff.stops)
	add := func(r *request) {
		a := r.replaced()
		if a != nil && out.diff.runsOnReachableNode(a) && !a.TerminalDesired() {
			stops = append(stops, stop{alloc: a, description: r.description})
		}
	}

	for i := range out.groups {
		g := &out.groups[i]
		for _, w := range g.waits[waitForStopFirst] {
			add(&w.request)
		}
		for _, r := range g.placed {
			add(r.request)
			if r.alongside != nil {
				name := g.spec.group.Name
				if f.surged[name] == nil {
					f.surged[name] = map[int]*state.Node{}
				}
				f.surged[name][r.index] = p.capacity.fleet.nodes[r.pos].node
			}
		}
	}
	return stops
}

// afterStops returns a private snapshot in which the stops are made, and the job's stopped allocations have exited. It
// returns nil if that changes nothing.
func afterStops(snap *state.Snapshot, job *state.Job, stops []stop, now int64) *state.Snapshot {
	b := &planBuilder{unlimited: true}
	b.stop(job, stops)
	b.plan.Term, b.plan.Time = snap.LeadTerm(), now
	next, _ := snap.With(snap.Index()+1, snap.LeadTerm(), b.plan) // a rejected stop changes nothing

	exits := map[string][]state.AllocReport{}
	for a := range next.AllocsByJob(job.Namespace, job.ID) {
		if a.TerminalDesired() && next.Holds(a) && next.Node(a.NodeID).Status == state.NodeStatusReady {
			exits[a.NodeID] = append(exits[a.NodeID],
				state.AllocReport{ID: a.ID, Status: state.ClientComplete, Tasks: a.TaskStates.Map()})
		}
	}
	if len(exits) == 0 {
		return nil
	}

	report := state.Report{Time: now}
	for _, id := range slices.Sorted(maps.Keys(exits)) {
		report.Nodes = append(report.Nodes,
			state.NodeReport{NodeID: id, Boot: next.Node(id).Boot, Seq: math.MaxUint64, Allocs: exits[id]})
	}
	next, _ = next.With(next.Index()+1, next.LeadTerm(), report)
	return next
}

// describe returns the result of the last pass.
func (f *forecast) describe(p *pass, out *outcome) *state.PlanOutcome {
	result := &state.PlanOutcome{}
	nodes := map[string]*state.Node{} // of the groups with one allocation
	for i := range out.groups {
		g := &out.groups[i]
		name := g.spec.group.Name
		if g.retained {
			continue
		}
		if g.fitsNowhere() {
			result.Unplaced = append(result.Unplaced, p.explainGroup(out, g))
			continue
		}

		residents := locality.Residents(f.start, out.diff.job, g.spec.group)
		if a := residents[0]; a != nil && len(g.slots) == 1 {
			nodes[name] = f.start.Node(a.NodeID)
		}
		for _, r := range g.placed {
			to := cmp.Or(f.surged[name][r.index], p.capacity.fleet.nodes[r.pos].node)
			if len(g.slots) == 1 {
				nodes[name] = to
			}
			if a := residents[r.index]; a != nil && a.NodeID != to.ID {
				result.Moves = append(result.Moves, state.PlannedMove{
					TaskGroup: name, From: a.NodeName, To: to.Name, ImageVolumes: imagevolume.Kept(a),
				})
			}
		}
	}

	result.Unplaced = append(result.Unplaced, f.splitPaths(out.diff.job, nodes)...)
	return result
}

// fitsNowhere reports whether no allocation of the group's desired version has a node, or is about to get one.
func (g *groupOutcome) fitsNowhere() bool {
	isDesired := func(r placement) bool { return r.spec == g.spec }
	hasNode := g.keep+g.resized()+g.waits.count(imminent|placedLater) > 0 || slices.ContainsFunc(g.placed, isDesired)
	return len(g.unplaced()) > 0 && !hasNode
}

// splitPaths explains the groups that begin to share a path with a group on another node, where it has other files.
func (f *forecast) splitPaths(job *state.Job, nodes map[string]*state.Node) (split []state.GroupExplanation) {
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		var before []locality.SharedPath
		if f.old != nil {
			before = locality.SharedPaths(f.old, f.old.Group(g.Name))
		}
		for _, shared := range locality.SharedPaths(job, g) {
			own, other := nodes[g.Name], nodes[shared.Writer]
			if own == nil || other == nil || own.ID == other.ID || slices.Contains(before, shared) {
				continue
			}

			detail := fmt.Sprintf("%s writes to %s on node %s, but %s is tied to node %s", shared.Writer, shared.Path,
				other.Name, g.Name, own.Name)
			split = append(split, state.GroupExplanation{
				TaskGroup: g.Name, Wanted: 1, Unplaced: 1, Reasons: []state.Reason{{Detail: detail}},
			})
		}
	}
	return split
}

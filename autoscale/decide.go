package autoscale

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
)

// reportMissingAfter is how long measurements must be missing to be a problem.
const reportMissingAfter = 10 * time.Second

// Group is a task group with an automatic scaling policy.
type Group struct {
	Job *state.Job
	*state.TaskGroup
}

// Key identifies a Group.
type Key struct{ Namespace, Job, Group string }

// Key returns the group's identity.
func (g Group) Key() Key { return Key{g.Job.Namespace, g.Job.ID, g.Name} }

// Count returns the count that currently applies.
func (g Group) Count() int { return g.Job.CountInForce(g.TaskGroup) }

// Groups returns the groups that are scaled automatically.
func Groups(snap *state.Snapshot) (groups []Group) {
	for j := range snap.Jobs() {
		for i := range j.TaskGroups {
			if g := &j.TaskGroups[i]; !j.Stop && g.Scaling.Automatic() {
				groups = append(groups, Group{j, g})
			}
		}
	}
	return groups
}

// Decision is the result of Decide.
type Decision struct {
	Command *state.ScaleGroup // nil if the count stays
	Load    state.ScalingLoad
}

// Decider decides about the groups of one snapshot. Groups that share a quota get its remainder in turn.
type Decider struct {
	snap   *state.Snapshot
	now    int64
	quotas map[string]*state.QuotaUsage // by name, including the growth decided so far
}

// NewDecider returns a Decider for a snapshot at a cluster time.
func NewDecider(snap *state.Snapshot, now int64) *Decider {
	return &Decider{snap: snap, now: now, quotas: map[string]*state.QuotaUsage{}}
}

// Decide returns the next count of a group whose history has observed its current count. It never scales a group to or
// from zero.
func (d *Decider) Decide(g Group, h *History) Decision {
	count := g.Count()
	if count == 0 {
		return Decision{}
	}
	wanted, reason := h.Wanted()
	load := state.ScalingLoad{Measured: h.last.Measured, Targets: h.targets, Wanted: wanted}
	if h.incompleteSince != 0 && d.now-h.incompleteSince >= int64(reportMissingAfter) {
		what, why := incomplete(h.policy, &h.last)
		load.Problems = append(load.Problems, state.ScalingProblem{Kind: state.ScalingUnmeasured, What: what,
			Why: why + ". The group does not shrink while measurements are missing"})
	}
	low, high := g.Job.ScalingBounds(g.TaskGroup, d.now)
	to := max(low, min(high, wanted))
	if wanted > high {
		load.Problems = append(load.Problems, d.boundProblem(g, wanted, high, reason))
	} else if wanted < low && low > g.Scaling.Min {
		load.Waiting = "a user has set the count"
	}
	switch {
	case to > count:
		to = d.limitGrowth(g, to, reason, &load)
	case to < count:
		to = d.limitShrinking(g, to, &load)
	}
	if to == count || to < low || to > high {
		return Decision{Load: load}
	}
	return Decision{Load: load, Command: &state.ScaleGroup{
		Term: d.snap.LeadTerm(), Namespace: g.Job.Namespace, JobID: g.Job.ID, Group: g.Name, From: count, To: to,
		By: state.ScaledByAutoscaler, Message: reason, Time: d.now,
	}}
}

// boundProblem describes a need above the upper bound.
func (d *Decider) boundProblem(g Group, wanted, high int, reason string) state.ScalingProblem {
	if o := g.Job.ActiveOverride(g.Name, d.now); o != nil && high < g.Scaling.Max {
		return state.ScalingProblem{Kind: state.ScalingOverridden,
			What: fmt.Sprintf("wants %d allocations, held at %d", wanted, high),
			Why: fmt.Sprintf("%s. A user lowered the count, which applies for another %s", reason,
				time.Duration(o.Until()-d.now).Round(time.Second))}
	}
	return state.ScalingProblem{Kind: state.ScalingAtMax,
		What: fmt.Sprintf("wants %d allocations, max %d", wanted, high), Why: reason}
}

// limitGrowth returns the highest count up to wanted that the namespace allows. A count beyond the quota would only add
// allocations that cannot be placed, and that take the quota from other jobs as soon as it is free.
func (d *Decider) limitGrowth(g Group, wanted int, reason string, load *state.ScalingLoad) int {
	blocked := func(limit, why string) {
		load.Problems = append(load.Problems, state.ScalingProblem{Kind: state.ScalingQuota,
			What: fmt.Sprintf("wants %d allocations, %s", wanted, limit), Why: reason + ". " + why})
	}
	if n := d.snap.Namespace(g.Job.Namespace); n != nil {
		if violations := n.Refuses(g.Job); len(violations) > 0 {
			blocked("which its namespace does not allow", "The namespace does not allow "+violations[0])
			return g.Count()
		}
	}
	q := d.snap.QuotaOf(g.Job.Namespace)
	if q == nil {
		return wanted
	}
	if d.quotas[q.Name] == nil {
		d.quotas[q.Name] = d.snap.QuotaUsage(q)
	}
	usage, placed := d.quotas[q.Name], map[int]bool{}
	resources := g.Job.ScaledGroup(g.TaskGroup).Resources()
	for a := range d.snap.AllocsByJob(g.Job.Namespace, g.Job.ID) {
		if a.TaskGroup == g.Name && a.IsToRun() && d.snap.Holds(a) {
			placed[a.Index], resources = true, a.Resources
		}
	}
	amount := usage.AmountOf(&resources)
	for n := len(placed); n < wanted; n++ {
		if i := usage.Exceeded(amount); i >= 0 {
			allowed := max(n, g.Count())
			blocked(fmt.Sprintf("quota %q allows %d", q.Name, allowed), "Quota for "+usage.Lines[i].Shortage(amount[i]))
			return allowed
		}
		usage.Add(amount, 1)
	}
	return wanted
}

// limitShrinking returns the lowest count down to wanted that is safe now. Shrinking stops the allocations with the
// highest indexes, so it keeps as many more as there are unavailable ones among the others.
func (d *Decider) limitShrinking(g Group, wanted int, load *state.ScalingLoad) int {
	if r := g.Job.Rollout; r != nil && !r.Ended() {
		load.Waiting = "a deployment is in progress"
		return g.Count()
	}
	available := make([]bool, g.Count())
	for a := range d.snap.AllocsByJob(g.Job.Namespace, g.Job.ID) {
		if a.TaskGroup != g.Name || !a.IsToRun() || !d.snap.Live(a) {
			continue
		}
		n := d.snap.Node(a.NodeID)
		if a.Migrate || n != nil && n.Drain != nil {
			load.Waiting = "allocations are being migrated"
			return g.Count()
		}
		if a.Index < len(available) && !a.Canary && d.snap.Ready(a) && !d.snap.Updating(a) {
			available[a.Index] = true
		}
	}
	to, kept := wanted, 0
	for i := 0; i < len(available) && kept < wanted; i++ {
		if available[i] {
			to, kept = max(to, i+1), kept+1
		}
	}
	if to > wanted {
		load.Waiting = "some of the allocations that would remain are not ready"
	}
	return to
}

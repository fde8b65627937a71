package autoscale

import (
	"cmp"
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
)

// unplacedAfter is how long a placement must have failed before requests do. A preemption takes a moment.
const unplacedAfter = 2 * time.Second

// The reasons why a service does not start. Anyone who can send it a request sees them, so they name nothing.
const (
	refusedNotOnDemand = "it is not started by requests"
	refusedOverride    = "it has been scaled to zero manually"
	refusedUnplaced    = "it cannot be scheduled"
	refusedUnreachable = "its node is unreachable"
	refusedFailing     = "it is failing to start"
)

// Wake decides about a service for which an ingress holds requests. It returns a command for each of its sleeping
// groups, or the reason why none of its groups is going to serve soon, or neither if one is starting or ready.
func Wake(snap *state.Snapshot, service state.ServiceKey, now int64) (cmds []state.ScaleGroup, refusal string) {
	expected := false
	for _, o := range snap.OnDemandGroups(service) {
		g := Group{o.Job, o.Group}
		var reason string
		if g.Count() > 0 {
			reason = startFailure(snap, g, now)
		} else if reason, _ = wakeObstacle(snap, g, now); reason == "" {
			cmds = append(cmds, state.ScaleGroup{
				Term: snap.LeadTerm(), Namespace: g.Job.Namespace, JobID: g.Job.ID, Group: g.Name, From: 0, To: 1,
				By: state.ScaledByWake, Message: fmt.Sprintf("a request for service %s arrived", service.Name),
				Time: now,
			})
		}
		expected, refusal = expected || reason == "", cmp.Or(refusal, reason)
	}
	if expected {
		return cmds, ""
	}
	return nil, cmp.Or(refusal, refusedNotOnDemand)
}

// wakeObstacle returns why a sleeping group may not be woken, for clients and for operators. It returns "" if it may.
func wakeObstacle(snap *state.Snapshot, g Group, now int64) (refusal string, problem state.ScalingProblem) {
	if _, high := g.Job.ScalingBounds(g.TaskGroup, now); high == 0 {
		return refusedOverride, state.ScalingProblem{Kind: state.ScalingOverridden,
			What: "wants 1 allocation, held at 0",
			Why:  "Requests are failing, because a user has scaled the group to 0"}
	}
	if err := snap.CheckNamespace(g.Job); err != nil {
		return refusedUnplaced, state.ScalingProblem{Kind: state.ScalingQuota,
			What: "wants 1 allocation, which its namespace does not allow", Why: "Requests are failing: " + err.Error()}
	}
	return "", problem
}

// startFailure returns why a group that should have allocations will not have a ready one soon, or "".
func startFailure(snap *state.Snapshot, g Group, now int64) (reason string) {
	stopping := false
	for a := range snap.AllocsByJob(g.Job.Namespace, g.Job.ID) {
		switch {
		case a.TaskGroup != g.Name:
		case snap.Ready(a), Stranded(snap, g.TaskGroup, a): // the scheduler is about to replace a stranded one
			return ""
		case snap.ClientStatus(a) == state.ClientUnknown && !a.TerminalDesired():
			reason = cmp.Or(reason, refusedUnreachable)
		case a.TerminalDesired():
			stopping = stopping || snap.Holds(a) && snap.ClientStatus(a) != state.ClientUnknown
		case snap.Live(a) && !crashing(a):
			return ""
		case snap.Live(a), a.ClientStatus == state.ClientFailed && a.NextAllocation == "" && a.Index < g.Count():
			reason = refusedFailing
		}
	}
	// An allocation that is stopping may be about to free what its successor needs.
	if b := g.Job.Blocked; b != nil && b.Groups[g.Name] > 0 && !stopping && now-b.Since >= int64(unplacedAfter) {
		return cmp.Or(reason, refusedUnplaced)
	}
	return reason
}

// Stranded reports whether an allocation of an autoscaled group was placed on a node that became unreachable before it
// reported the allocation as started. Waiting for such a node keeps no task running, while the load that needs the
// allocation goes unserved, so it is replaced at once. The node may have started it nevertheless, which excludes groups
// whose allocations must not run twice.
func Stranded(snap *state.Snapshot, g *state.TaskGroup, a *state.Alloc) bool {
	if !g.Scaling.Automatic() || a.ClientStatus != state.ClientPending || !a.IsToRun() || a.Canary {
		return false
	}
	return snap.ClientStatus(a) == state.ClientUnknown && a.TaskStates.Restarts() == 0 && g.Disconnect == nil &&
		!g.Alone() && !g.KeepsData()
}

// crashing reports whether a task of the allocation has failed and is not running again, or the allocation has missed
// its healthy deadline.
func crashing(a *state.Alloc) bool {
	for _, t := range a.TaskStates.Map() {
		if t.State != state.TaskRunning && !t.Restarting && (t.Failed || t.Restarts > 0 || t.Crash != nil) {
			return true
		}
	}
	return a.Health == state.HealthUnhealthy
}

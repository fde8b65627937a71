package sched

import (
	"time"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/failfast"
)

// reportGrace is how long a node that has returned may take to report what has changed.
const reportGrace = 5 * time.Second

// readiness is how well an allocation works. A higher value is a stronger reason to keep it.
type readiness uint8

const (
	notReady      readiness = iota // it takes no traffic, or its node is unreachable
	restarting                     // it takes no traffic only because it is being restarted or gets new variables
	partlyReady                    // it takes traffic for some of its services, or would as their last endpoint
	readyUpdating                  // it takes traffic, but is about to be restarted or awaitsReport
	fullyReady                     // it takes traffic and is expected to continue
	fullyHealthy                   // it has done so for long enough to count as progress of a deployment
)

// readinessOf returns the readiness of an allocation. It must not be called before all allocations are in their slots.
func (d *jobDiff) readinessOf(a *state.Alloc) readiness {
	r, known := d.readiness[a]
	if known || d.unreachable[a] {
		return r
	}

	switch updating := d.snap.Updating(a); {
	case d.snap.Healthy(a) && !d.mayCrashAgain(a):
		r = fullyHealthy
	case d.snap.Ready(a):
		r = fullyReady
		if updating {
			r = readyUpdating
		}
	case a.ClientStatus == state.ClientRunning && len(d.snap.ReadyServices(a)) > 0:
		r = partlyReady
	case updating:
		r = restarting
	}

	if r > readyUpdating && d.awaitsReport(a) {
		r = readyUpdating
	}
	d.readiness[a] = r
	return r
}

// awaitsReport reports whether all that is known of a service's allocation dates from before its node has returned. The
// node may have rebooted. It reports only changes, so after reportGrace there are none. A disconnect block has its own
// rules for a return.
func (d *jobDiff) awaitsReport(a *state.Alloc) bool {
	n := d.snap.Node(a.NodeID)
	isStale := n != nil && a.ClientStatus == state.ClientRunning && a.ClientModifyTime < n.StatusUpdatedAt
	if !isStale || d.job.Type != state.JobTypeService {
		return false
	}

	g := d.byName[a.TaskGroup]
	return g != nil && g.spec.group.Disconnect == nil && !d.hasLasted(n.StatusUpdatedAt, reportGrace)
}

func (d *jobDiff) healthy(a *state.Alloc) bool   { return d.readinessOf(a) == fullyHealthy }
func (d *jobDiff) available(a *state.Alloc) bool { return d.readinessOf(a) >= fullyReady }

// mayCrashAgain reports whether an allocation of an unfinished deployment has yet to run for longer than it, or the
// allocation that it replaces, ran between crashes.
func (d *jobDiff) mayCrashAgain(a *state.Alloc) bool {
	period := failfast.ProbationOf(d.snap, d.job, a)
	return period > 0 && d.isBeingDeployed(a) && !d.hasLasted(a.ClientModifyTime, period)
}

// isBeingDeployed reports whether the current deployment has created an allocation, or has taken it over from an
// unfinished one, as after scaling.
func (d *jobDiff) isBeingDeployed(a *state.Alloc) bool {
	if a.CreateIndex >= d.job.JobModifyIndex {
		return true
	}

	// A version that has only Worked was superseded before its deployment could finish.
	g := d.byName[a.TaskGroup]
	wasDeployed := g != nil && g.stable != nil && !g.stable.Rollout.Worked && d.runsVersion(a, g.stable)
	return !wasDeployed && d.runsVersion(a, d.job)
}

// keepRank ranks an allocation by how desirable it is to keep.
func (d *jobDiff) keepRank(a *state.Alloc) int {
	switch r := d.readinessOf(a); {
	case d.unreachable[a]:
		return 0
	case r == fullyHealthy:
		return 5
	case r >= readyUpdating:
		return 4
	case r == partlyReady:
		return 3
	case a.ClientStatus == state.ClientRunning:
		return 2
	}
	return 1
}

func (d *jobDiff) runsOnReachableNode(a *state.Alloc) bool {
	status := d.snap.ClientStatus(a)
	return status == state.ClientPending || status == state.ClientRunning
}

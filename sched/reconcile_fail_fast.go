package sched

import (
	"cmp"
	"slices"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/failfast"
)

func (g *groupDiff) failsFast(d *jobDiff) bool { return d.job.FailsFast(g.spec.group) }

// awaitsStops reports whether a deployment that fails fast stays open, because the old allocations are still stopping.
// The first crash of their replacements may come only then.
func (g *groupDiff) awaitsStops(d *jobDiff) bool {
	return g.failsFast(d) && slices.ContainsFunc(g.slots, func(s slot) bool {
		return s.stopping != nil && !d.hasLasted(s.stopping.DesiredTime, g.spec.group.Update.HealthyDeadline)
	})
}

// lastingFault returns why a group that fails fast gives up, or "". The clocks of nodes cannot be trusted, so a fault's
// age counts from its allocation's latest report.
func (g *groupDiff) lastingFault(d *jobDiff) (reason string) {
	if !g.failsFast(d) {
		return ""
	}

	changedAt, mayProgress := g.rollout.Since, false
	for a := range d.allocs() {
		reachable := d.snap.ClientStatus(a) == a.ClientStatus
		if !reachable || a.CreateIndex < d.job.CreateIndex {
			continue
		}

		starting := a.TaskGroup == g.spec.group.Name && d.runsVersion(a, d.job) && !d.healthy(a)
		if starting {
			reason = cmp.Or(reason, g.faultOf(d, a))
		}
		if a.TerminalClient() {
			changedAt = max(changedAt, a.ClientModifyTime)
		} else if starting || a.TerminalDesired() {
			mayProgress = true
		}
	}

	b := d.job.Blocked
	if reason != "" || mayProgress || b == nil || b.Groups[g.spec.group.Name] <= g.stranded {
		return reason
	}
	if f := failfast.Unplaced(b); d.hasLasted(max(changedAt, b.Since), f.After) {
		return f.Reason
	}
	return ""
}

// faultOf returns the reason of an allocation's fault that has lasted long enough, or "".
func (g *groupDiff) faultOf(d *jobDiff, a *state.Alloc) string {
	live := !a.TerminalDesired() && !a.TerminalClient()
	recent := a.CreateIndex > d.job.JobModifyIndex || a.ClientModifyTime > d.job.SubmitTime
	tasks := a.TaskStates.Map()

	var faults []failfast.Fault
	for _, t := range g.spec.group.Tasks {
		if live || tasks[t.Name].Failed {
			faults = append(faults, failfast.OfTask(t.Name, tasks[t.Name], recent)...)
		}
	}
	if live && g.spec.group.Update.HealthCheck == state.HealthChecks {
		faults = append(faults, failfast.OfChecks(g.spec.group, tasks)...)
		if g.isDownForCheck(d) {
			faults = append(faults, failfast.OfChangedChecks(g.spec.group, tasks)...)
		}
	}

	for _, f := range faults {
		if d.hasLasted(max(a.ClientModifyTime, d.job.SubmitTime), f.After) {
			return f.Reason
		}
	}
	if live && recent && a.Health == state.HealthUnhealthy {
		return describeFailure(a)
	}
	return ""
}

// isDownForCheck reports whether a deployment that changes only checks has left the group without an available
// allocation, because it cannot run two.
func (g *groupDiff) isDownForCheck(d *jobDiff) bool {
	onlyChecks := g.hasNewVersion() && d.related(relationSameTasks, g.fallback.job.Version, d.job, g.spec.group.Name)
	return onlyChecks && g.unavailable == len(g.slots)
}

// awaitsImageCheck reports whether the HEALTHCHECK of an image still gives an allocation time to start.
func (g *groupDiff) awaitsImageCheck(d *jobDiff) bool {
	starts := func(a *state.Alloc) bool {
		return !d.unreachable[a] && d.runsVersion(a, d.job) &&
			failfast.AwaitsImageCheck(g.spec.group, a.TaskStates.Map())
	}
	return g.hasDockerCheck() && g.anyLive(starts)
}

// hasDockerCheck reports whether the group has a check that follows Docker or comes from an image.
func (g *groupDiff) hasDockerCheck() bool {
	return hasProbes(g.spec.group) && slices.ContainsFunc(g.spec.group.Checks(), func(c state.GroupCheck) bool {
		return c.Probe != nil && c.Probe.FromImage || failfast.FollowsDocker(g.spec.group, &c)
	})
}

// startsNothing reports whether all slots had their current tasks before the deployment began.
func (d *jobDiff) startsNothing() bool {
	for _, g := range d.groups {
		for i := range g.slots {
			a := g.slots[i].incumbent()
			if a == nil || a.TerminalDesired() || a.CreateIndex >= d.job.JobModifyIndex || !d.runsVersion(a, d.job) {
				return false
			}
		}
	}
	return true
}

// failedProbe returns why an allocation has reached the failure threshold of a readiness probe, or "". It counts if
// others wait for it, or if it follows Docker, unless it is older than a deployment that may be repairing it.
func (g *groupDiff) failedProbe(d *jobDiff) string {
	awaited := g.precedesWhenHealthy(d)
	if !awaited && !g.hasDockerCheck() {
		return ""
	}

	retry := d.startsNothing()
	probes := slices.DeleteFunc(g.spec.group.Checks(), func(c state.GroupCheck) bool {
		return !(awaited && c.IsProbe(state.ProbeReadiness)) && !failfast.FollowsDocker(g.spec.group, &c)
	})
	for _, s := range g.slots {
		for _, a := range s.live {
			decides := (a.CreateIndex >= d.job.JobModifyIndex || retry) && !d.job.AutoReverted()
			if !awaited && !decides || d.unreachable[a] || !d.runsVersion(a, d.job) {
				continue
			}
			for _, c := range probes {
				if r := c.StateIn(a.TaskStates.Map()[c.Home].Checks); r != nil && r.Status == state.CheckCritical {
					return failfast.DescribeCheck(*r)
				}
			}
		}
	}
	return ""
}

// precedesWhenHealthy reports whether another group has an ordered dependency on the group's health.
func (g *groupDiff) precedesWhenHealthy(d *jobDiff) bool {
	awaits := func(on state.Dependency) bool {
		return on.Ordered && on.Group == g.spec.group.Name && on.Condition == state.DependsHealthy
	}
	return slices.ContainsFunc(d.groups, func(o *groupDiff) bool {
		return slices.ContainsFunc(o.spec.group.DependsOn, awaits)
	})
}

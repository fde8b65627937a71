package autoscale

import (
	"fmt"
	"time"

	"github.com/drover-io/drover/state"
)

const (
	// MaxPauseAge is how old a pause may be when its group is scaled to zero. The rest of the time for which the
	// ingress pauses a service is left for the nodes to learn of the change.
	MaxPauseAge = 2 * time.Second
	// reportRefusedFor is how long a request that could not wake its group remains a problem.
	reportRefusedFor = 5 * time.Minute
)

// Idle tracks for how long a group that scales to zero has had no traffic. The zero value has observed nothing, so a
// new leader waits for the whole idle time.
//
// A group goes to sleep in two rounds. Once its idle time is over, Pausing reports true. The next sample must then be
// taken with the group's services paused at every ingress. If that sample shows no traffic either, no request can be
// in progress or reach an allocation that is about to stop.
type Idle struct {
	since       int64  // the first sample of the current idle period; 0 if there is none
	version     uint64 // the job's JobModifyIndex during that period
	lastTraffic int64
	pausing     bool
}

// Pausing reports whether the group's services must be paused for the next sample.
func (i *Idle) Pausing() bool { return i.pausing }

// DecideIdle amends the decision for a group that scales to zero, given its latest sample and how long ago collecting
// that began. It must be called for every sample.
func (d *Decider) DecideIdle(g Group, i *Idle, s *Sample, age time.Duration, decision *Decision) {
	if !g.Scaling.ScalesToZero() {
		*i = Idle{}
		return
	}
	paused, idle := i.pausing, g.Scaling.Policy.Idle
	i.pausing = false
	if s.Traffic.active() {
		i.lastTraffic = d.now
	}
	if g.Count() == 0 {
		i.since = 0
		d.describeSleep(g, i, &decision.Load)
		return
	}
	if reason := d.keepsAwake(g, &s.Traffic); reason != "" {
		i.since, decision.Load.Sleep = 0, "awake: "+reason
		return
	}
	if i.since == 0 || i.version != g.Job.JobModifyIndex {
		i.since, i.version = d.now, g.Job.JobModifyIndex
	}
	left := idle - time.Duration(d.now-i.since)
	decision.Load.Sleep = fmt.Sprintf("idle; sleeps in %s", max(0, left).Round(time.Second))
	switch {
	case g.Job.ActiveOverride(g.Name, d.now) != nil:
		decision.Load.Sleep = "awake: a user has set the count"
	case left > 0:
	case !paused:
		i.pausing = true
	default:
		i.since = 0 // if the group stays awake, it is not paused again at once
		if age <= MaxPauseAge {
			decision.Command = &state.ScaleGroup{
				Term: d.snap.LeadTerm(), Namespace: g.Job.Namespace, JobID: g.Job.ID, Group: g.Name, From: g.Count(),
				To: 0, By: state.ScaledByIdle, Message: fmt.Sprintf("no requests for %s", idle), Time: d.now,
			}
		}
	}
}

func (t *Traffic) active() bool { return t.Arrived > 0 || t.Open > 0 || t.Streams }

// describeSleep explains a count of 0, and reports requests that could not wake the group.
func (d *Decider) describeSleep(g Group, i *Idle, load *state.ScalingLoad) {
	refusal, problem := wakeObstacle(d.snap, g, d.now)
	if refusal == "" {
		load.Sleep = "sleeping; the next request wakes it"
		return
	}
	load.Sleep = "requests do not wake it: " + refusal
	if i.lastTraffic != 0 && d.now-i.lastTraffic < int64(reportRefusedFor) {
		load.Problems = append(load.Problems, problem)
	}
}

// keepsAwake returns why the time of a sample does not count as idle, or "". A group that is not working stays awake,
// so that its problem stays visible and a request does not wait for a version that cannot start.
func (d *Decider) keepsAwake(g Group, t *Traffic) string {
	if reason := g.Job.SleepObstacle(g.TaskGroup); reason != "" {
		return reason
	}
	switch r := g.Job.Rollout; {
	case t.active():
		return "it has requests or open connections"
	case r != nil && !r.Ended():
		return "a deployment is in progress"
	case r.Failed():
		return "its deployment has failed"
	case g.Job.Blocked != nil && g.Job.Blocked.Groups[g.Name] >= g.Count():
		return "a new allocation cannot be placed"
	case t.Missing > 0:
		return "requests cannot be counted: " + t.Why
	}
	for a := range d.snap.AllocsByJob(g.Job.Namespace, g.Job.ID) {
		if a.TaskGroup == g.Name && a.IsToRun() && d.snap.Ready(a) {
			return ""
		}
	}
	return "no allocation is ready"
}

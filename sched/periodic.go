package sched

import (
	"cmp"
	"time"

	"github.com/drover-io/drover/internal/cron"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/status/order"
	"github.com/drover-io/drover/volumes/snaprestore"
)

// launchBatch limits the runs that one command starts. Each run is a new job.
const launchBatch = 500

// Calendar caches the next launch time of each periodic job between calls. With the zero Calendar, LaunchesExcept
// scans all jobs and returns the same result.
type Calendar struct {
	cluster    string
	generation uint64
	index      uint64
	ahead      int64 // of the date, relative to cluster time
	jobs       map[state.JobKey]parsedSchedule
	due        order.Set[parsedSchedule] // ordered by launch time
}

// parsedSchedule is the parsed schedule of a job.
type parsedSchedule struct {
	key      state.JobKey
	source   *state.Periodic
	schedule *cron.Schedule
	due      int64 // next launch, in Unix nanoseconds
}

// LaunchesExcept returns the commands that start the periodic jobs that are due at the date that the leader has
// accepted. If several launches were missed, only the latest is started. The jobs of paused namespaces stay due. wake
// is the cluster time at which to call it again, or 0 for never.
func (c *Calendar) LaunchesExcept(
	snap *state.Snapshot, now, date int64, paused func(namespace string) bool,
) (cmds []state.Command, wake int64) {
	if snap.Passive() {
		return nil, 0
	}

	c.advance(snap, date)
	out := state.LaunchJobs{Term: snap.LeadTerm(), Time: now}
	c.due.Scan(func(d parsedSchedule) bool {
		switch {
		case d.due > date:
			// Cluster time gains a nanosecond with each pass. Without the margin, the wake-up would be that much too
			// early.
			wake = now + d.due - date + int64(time.Millisecond)
			return false
		case len(out.Launches) == launchBatch:
			wake = now
			return false
		case paused(d.key.Namespace), snaprestore.HoldsRuns(snap, snap.Job(d.key.Namespace, d.key.ID)):
			return true
		}
		j := snap.Job(d.key.Namespace, d.key.ID)
		if stops, wait := stopReplacedRuns(snap, j, now); wait {
			cmds = append(cmds, stops...)
			return true
		}
		slot := d.schedule.Last(time.Unix(0, d.due).Add(-time.Second), time.Unix(0, date))
		out.Launches = append(out.Launches, state.Launch{
			Namespace: j.Namespace, JobID: j.ID, JobModifyIndex: j.JobModifyIndex, Until: j.Runs.Until,
			Slot: slot.Unix(),
		})
		return true
	})
	if len(out.Launches) > 0 {
		cmds = append(cmds, out)
	}
	return cmds, wake
}

// stopReplacedRuns stops the active runs of a job whose overlap policy is to replace them, and reports whether the next
// run has to wait for them.
func stopReplacedRuns(snap *state.Snapshot, j *state.Job, now int64) (stops []state.Command, wait bool) {
	if j.Periodic.Overlap != state.OverlapReplace {
		return nil, false
	}
	for run := range snap.RunsOf(j.Namespace, j.ID) {
		if !snap.RunActive(run) {
			continue
		}
		wait = true
		if !run.Stop {
			stops = append(stops, state.StopJob{Namespace: run.Namespace, JobID: run.ID, Time: now, Replaced: true})
		}
	}
	return stops, wait
}

// advance updates the calendar to a snapshot.
func (c *Calendar) advance(snap *state.Snapshot, date int64) {
	ahead := snap.Date(snap.LatestTime()) - snap.LatestTime()
	if c.due == nil || c.cluster != snap.ClusterID() || c.generation != snap.Generation() || c.index > snap.Index() ||
		c.index < snap.DirtyFloor() || c.ahead != ahead {
		*c = Calendar{jobs: map[state.JobKey]parsedSchedule{}, due: order.NewSet(func(a, b parsedSchedule) int {
			return cmp.Or(cmp.Compare(a.due, b.due), order.CompareKeys(a.key, b.key))
		})}
		for j := range snap.Jobs() {
			c.update(snap, order.KeyOf(j), j, date)
		}
	} else {
		for k := range snap.JobsNewsSince(c.index) {
			c.update(snap, k, snap.Job(k.Namespace, k.ID), date)
		}
	}
	c.cluster = snap.ClusterID()
	c.generation = snap.Generation()
	c.index = snap.Index()
	c.ahead = ahead
}

// update records a job's next launch time. A nil job is removed.
func (c *Calendar) update(snap *state.Snapshot, key state.JobKey, j *state.Job, date int64) {
	t, known := c.jobs[key]
	if known {
		c.due.Delete(t)
		delete(c.jobs, key)
	}
	if j == nil || j.Stop || j.Periodic == nil || !j.Periodic.Enabled || j.Runs == nil {
		return
	}
	if t.source != j.Periodic {
		schedule, err := j.Periodic.Schedule()
		if err != nil {
			return // it was valid at registration, so another Drover version accepted it
		}
		t = parsedSchedule{key: key, source: j.Periodic, schedule: schedule}
	}
	next := snap.NextSlotOf(j, t.schedule, date)
	if next.IsZero() {
		return
	}
	t.due = next.UnixNano()
	c.jobs[key] = t
	c.due.Set(t)
}

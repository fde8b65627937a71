package sched

import (
	"cmp"
	"time"

	"github.com/tidwall/btree"

	"github.com/drover-io/drover/internal/cron"
	"github.com/drover-io/drover/state"
)

const (
	// launchBatch bounds the runs that one command starts: each is a new job.
	launchBatch = 500
	// clockError is by how much a schedule may be ahead of the date before that counts as a clock that was wrong: then
	// it begins anew.
	clockError = 24 * time.Hour
)

// Calendar is what Launches remembers from one pass to the next: when each periodic job is due. It is a cache: from the
// zero Calendar, Launches looks at every job and comes to the same end.
type Calendar struct {
	cluster    string
	generation uint64
	index      uint64
	date       int64
	jobs       map[state.JobKey]timetable
	due        *btree.BTreeG[dueJob] // by their dates
}

// timetable is a job's schedule, read.
type timetable struct {
	of       *state.Periodic
	schedule *cron.Schedule
	due      int64 // the next date, in nanoseconds since the Unix epoch
}

// Launches says which periodic jobs are to start a run now: those of which a slot has come by date, which is what the
// leader's wall clock shows. Of slots that were missed the latest counts. wake is the cluster time at which to look
// again, 0 for never.
func (c *Calendar) Launches(snap *state.Snapshot, now, date int64) (cmds []state.Command, wake int64) {
	c.advance(snap, date)
	out := state.LaunchJobs{Term: snap.LeadTerm(), Time: now}
	c.due.Scan(func(d dueJob) bool {
		switch {
		case d.at > date:
			// Cluster time gains a nanosecond with each look: by itself, the next look would be that much too early.
			wake = now + d.at - date + int64(time.Millisecond)
			return false
		case len(out.Launches) == launchBatch:
			wake = now
			return false
		}
		j := snap.Job(d.key.Namespace, d.key.ID)
		if stops, wait := replaced(snap, j, now); wait {
			cmds = append(cmds, stops...)
			return true
		}
		slot := c.jobs[d.key].schedule.Last(time.Unix(0, d.at).Add(-time.Second), time.Unix(0, date))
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

// replaced stops the active runs of a job whose next run takes their place, and reports whether it waits for them.
func replaced(snap *state.Snapshot, j *state.Job, now int64) (stops []state.Command, wait bool) {
	if j.Periodic.Overlap != state.OverlapReplace {
		return nil, false
	}
	for run := range snap.RunsOf(j.Namespace, j.ID) {
		if !snap.RunActive(run) {
			continue
		}
		wait = true
		if !run.Stop {
			stops = append(stops, state.StopJob{Namespace: run.Namespace, JobID: run.ID, Time: now})
		}
	}
	return stops, wait
}

// followed is up to when a job's schedule was followed, in seconds since the Unix epoch.
func followed(j *state.Job, date int64) int64 {
	if now := date / int64(time.Second); j.Runs.Until-now > int64(clockError/time.Second) {
		return now
	}
	return j.Runs.Until
}

// advance brings the calendar up to a snapshot.
func (c *Calendar) advance(snap *state.Snapshot, date int64) {
	if c.due == nil || c.cluster != snap.ClusterID() || c.generation != snap.Generation() || c.index > snap.Index() ||
		c.index < snap.DirtyFloor() || c.date-date > int64(time.Minute) {
		*c = Calendar{jobs: map[state.JobKey]timetable{}, due: newIndex(func(a, b dueJob) int {
			return cmp.Or(cmp.Compare(a.at, b.at), compareKeys(a.key, b.key))
		})}
		for j := range snap.Jobs() {
			c.enter(keyOf(j), j, date)
		}
	} else {
		for k := range snap.JobsNewsSince(c.index) {
			c.enter(k, snap.Job(k.Namespace, k.ID), date)
		}
	}
	c.cluster, c.generation, c.index, c.date = snap.ClusterID(), snap.Generation(), snap.Index(), date
}

// enter notes when a job is due next. A nil job is gone.
func (c *Calendar) enter(key state.JobKey, j *state.Job, date int64) {
	t, known := c.jobs[key]
	if known {
		c.due.Delete(dueJob{t.due, key})
		delete(c.jobs, key)
	}
	if j == nil || j.Stop || j.Periodic == nil || !j.Periodic.Enabled || j.Runs == nil {
		return
	}
	if t.of != j.Periodic {
		schedule, err := j.Periodic.Schedule()
		if err != nil {
			return // of a version that reads schedules otherwise: it was valid when the job was registered
		}
		t = timetable{of: j.Periodic, schedule: schedule}
	}
	next := t.schedule.Next(time.Unix(followed(j, date), 0))
	if next.IsZero() {
		return
	}
	t.due = next.UnixNano()
	c.jobs[key] = t
	c.due.Set(dueJob{t.due, key})
}

package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// ExceededRunDuration is the prefix of the client description of an allocation that was stopped by its group's
// max_run_duration.
const ExceededRunDuration = "allocation exceeded max_run_duration"

// failOutOfTime stores an allocation that max_run_duration has stopped as failed. Its node reports it as complete if it
// must not be retried, and the events keep that fact.
func (s *Snapshot) failOutOfTime(a *Alloc) {
	timedOut := func(t *TaskState) bool {
		return slices.ContainsFunc(t.Events, func(e TaskEvent) bool { return e.Type == TaskEventTimedOut })
	}
	applies := s.meta.Level >= feature.TimeoutFailures && a.ClientStatus == ClientComplete && !a.TerminalDesired()
	if !applies || !a.TaskStates.any(timedOut) {
		return
	}

	tasks := a.TaskStates.Map()
	for _, t := range tasks {
		for i := range t.Events {
			if t.Events[i].Type == TaskEventTimedOut {
				t.Events[i].Cause = cause.OutOfTime
			}
		}
	}
	a.ClientStatus, a.TaskStates = ClientFailed, s.shapes.pack(tasks)
}

// RanOutOfTime reports whether max_run_duration has made the allocation fail without fail_on_timeout. It is not
// rescheduled, and Nomad would call it complete.
func (a *Alloc) RanOutOfTime() bool {
	return a.ClientStatus == ClientFailed && a.TaskStates.any((*TaskState).RanOutOfTime)
}

// RanOutOfTime reports whether the task is the reason for Alloc.RanOutOfTime.
func (t *TaskState) RanOutOfTime() bool {
	return slices.ContainsFunc(t.Events, func(e TaskEvent) bool { return e.Cause == cause.OutOfTime })
}

// minRunDuration rejects numbers without a unit, which JSON reads as nanoseconds and which would stop allocations
// immediately.
const minRunDuration = time.Second

func (v validation) maxRunDuration(jobType string, d time.Duration) {
	switch {
	case d == 0:
	case !RunsToEnd(jobType):
		v.errorf("max_run_duration",
			"is only valid for batch and sysbatch jobs, not %s jobs; remove it, or set type = %q",
			jobType, JobTypeBatch)
	case d < minRunDuration:
		v.errorf("max_run_duration", "must be at least %s, got %s; omit it for no limit", minRunDuration, d)
	}
}

func (v validation) maxParallel(j *Job, g *TaskGroup) {
	switch {
	case g.MaxParallel == 0:
	case j.Type != JobTypeBatch: // for a sysbatch job, only the scheduler knows the remaining work
		v.errorf("max_parallel", "is only valid for batch jobs, not %s jobs; remove it, or set type = %q. To limit "+
			"how many allocations are replaced at a time, use the update block", j.Type, JobTypeBatch)
	case g.MaxParallel < 0 || g.MaxParallel > maxCount:
		v.errorf("max_parallel", "must be between 1 and %d, got %d; omit it for no limit", maxCount, g.MaxParallel)
	case j.AllAtOnce:
		v.errorf("max_parallel",
			"cannot be combined with all_at_once, which starts all allocations together; remove one of them")
	}
}

// Progress summarizes a group of a batch job. Each slot counts once, however often its allocation was replaced.
type Progress struct {
	Complete int
	Running  int // includes starting allocations and those on unreachable nodes
	Failed   int // with no attempts left
	Waiting  int // waiting for max_parallel, capacity or another attempt
}

// Progress returns the progress of each group of a batch job. It returns nil for other jobs and for a stopped job.
func (s *Snapshot) Progress(j *Job) map[string]Progress {
	if j.Type != JobTypeBatch || j.Stop || j.StartsRuns() {
		return nil
	}
	out := map[string]Progress{}
	last := s.latestBySlot(j.Namespace, j.ID)
	for i := range j.TaskGroups {
		g, p := &j.TaskGroups[i], Progress{}
		finished := s.slotFinishedFunc(j, g)
		for index := range g.Count {
			switch a := last[slot{g.Name, index}]; {
			case finished(a) && a.ClientStatus == ClientComplete:
				p.Complete++
			case finished(a):
				p.Failed++
			case a != nil && s.Live(a):
				p.Running++
			default:
				p.Waiting++
			}
		}
		out[g.Name] = p
	}
	return out
}

// DefaultKeepFor is how long a finished job is retained by default.
const DefaultKeepFor = 4 * time.Hour

// Limits of Job.KeepFor. Clients that wait for a job must still find it, and timestamps must not overflow.
const (
	minKeepFor = time.Minute
	maxKeepFor = 10 * 365 * 24 * time.Hour
)

// Kept returns how long the job is retained after it has finished.
func (j *Job) Kept() time.Duration { return cmp.Or(j.KeepFor, DefaultKeepFor) }

// Stays reports whether the job is retained until it is stopped, even without running allocations. A service with a
// count of 0 may be scaled up again, and a system job also applies to future nodes. Runs of a periodic or parameterized
// job are not retained. A job that awaits its first start is retained until it is purged. So are a paused schedule
// and a Kubernetes Job without KeepFor, which the next apply would run again.
func (j *Job) Stays() bool {
	lasts := j.Type != JobTypeBatch || j.isKubernetesJob() && j.KeepFor == 0
	return !j.Stop && lasts && j.ParentID == "" || j.NeverStarted() || j.Paused
}

// retainedAt reports whether it is too early to remove the job, which may have been registered again since the leader
// decided to remove it.
func (j *Job) retainedAt(now int64) bool { return j.KeepFor > 0 && now < j.SubmitTime+int64(j.KeepFor) }

func (v validation) keepFor(j *Job) {
	switch {
	case j.KeepFor == 0:
	case !RunsToEnd(j.Type):
		v.errorf("keep_for",
			"is only valid for batch and sysbatch jobs; a %s job is retained until it is purged, so remove it",
			j.Type)
	case j.KeepFor < minKeepFor || j.KeepFor > maxKeepFor:
		v.errorf("keep_for", "must be between 1m and 87600h (ten years), got %s", j.KeepFor)
	}
}

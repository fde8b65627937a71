package state

import (
	"cmp"
	"time"
)

// ExceededRunDuration begins the client description of an allocation that was stopped for its group's max_run_duration.
// It is complete, as in Nomad.
const ExceededRunDuration = "allocation exceeded max_run_duration"

// minRunDuration keeps a number without a unit, which is nanoseconds in JSON, from ending everything at once.
const minRunDuration = time.Second

func (v validation) maxRunDuration(jobType string, d time.Duration) {
	switch {
	case d == 0:
	case !RunsToEnd(jobType):
		v.refuse("max_run_duration", "only for jobs that end, and this is a %s job; remove it, or set type = %q",
			jobType, JobTypeBatch)
	case d < minRunDuration:
		v.refuse("max_run_duration", "must be at least %s, is %s; leave it out for no limit", minRunDuration, d)
	}
}

func (v validation) maxParallel(j *Job, g *TaskGroup) {
	switch {
	case g.MaxParallel == 0:
	case j.Type != JobTypeBatch: // of a sysbatch job only the scheduler knows what is still to run
		v.refuse("max_parallel", "only for batch jobs, and this is a %s job; remove it, or set type = %q. How many "+
			"allocations are replaced at a time is said in update {}", j.Type, JobTypeBatch)
	case g.MaxParallel < 0 || g.MaxParallel > maxCount:
		v.refuse("max_parallel", "must be 1 to %d, is %d; leave it out for no limit", maxCount, g.MaxParallel)
	case j.AllAtOnce:
		v.refuse("max_parallel", "all_at_once starts all allocations together or none; remove one of them")
	}
}

// Progress is how far a group of a batch job is. Each allocation that is wanted counts once, however often it was
// replaced.
type Progress struct {
	Complete int
	Running  int // or starting, or on a node that does not answer
	Failed   int // for good
	Waiting  int // to be placed: for their turn, for room, or for another attempt
}

// Progress is how far the groups of a batch job are, nil for other jobs and for one that is stopped.
func (s *Snapshot) Progress(j *Job) map[string]Progress {
	if j.Type != JobTypeBatch || j.Stop || j.StartsRuns() {
		return nil
	}
	out := map[string]Progress{}
	last := s.latestBySlot(j.Namespace, j.ID)
	for i := range j.TaskGroups {
		g, p := &j.TaskGroups[i], Progress{}
		over := s.slotFinishedFunc(j, g)
		for index := range g.Count {
			switch a := last[slot{g.Name, index}]; {
			case over(a) && a.ClientStatus == ClientComplete:
				p.Complete++
			case over(a):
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

// DefaultKeepFor is how long a job is kept once nothing of it runs or will run.
const DefaultKeepFor = 4 * time.Hour

// What a user may set instead: who follows a job must still find it, and a time must not overflow.
const (
	minKeepFor = time.Minute
	maxKeepFor = 10 * 365 * 24 * time.Hour
)

// Kept is how long the job is kept once it is over.
func (j *Job) Kept() time.Duration { return cmp.Or(j.KeepFor, DefaultKeepFor) }

// Stays reports whether the job is kept until it is stopped although nothing of it runs: whoever runs a service with a
// count of 0 wants to raise it again, and what runs on every node is for later ones, too. A run that another job
// started goes.
func (j *Job) Stays() bool { return !j.Stop && j.Type != JobTypeBatch && j.ParentID == "" }

// keptAt reports whether it is too early to remove the job: it may have been registered since that was decided.
func (j *Job) keptAt(now int64) bool { return j.KeepFor > 0 && now < j.SubmitTime+int64(j.KeepFor) }

func (v validation) keepFor(j *Job) {
	switch {
	case j.KeepFor == 0:
	case !RunsToEnd(j.Type):
		v.refuse("keep_for", "only for jobs that end; a %s job is kept until it is stopped, so remove it",
			j.Type)
	case j.KeepFor < minKeepFor || j.KeepFor > maxKeepFor:
		v.refuse("keep_for", "must be 1m to 87600h, ten years; is %s", j.KeepFor)
	}
}

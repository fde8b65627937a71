package state

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
)

// LaunchJobs has periodic jobs start the runs that are due. From level 3 on.
type LaunchJobs struct {
	Term     uint64
	Launches []Launch
	Time     int64
}

// Launch is one run that is due. It counts for the job that the leader saw only: whoever comes later finds the slot
// taken. So each is launched once, whatever leaders do.
type Launch struct {
	Namespace      string
	JobID          string
	JobModifyIndex uint64
	Until          int64 // Runs.Until of the job
	Slot           int64 // when it is due, in seconds since the Unix epoch
}

func (c LaunchJobs) info() commandInfo {
	return commandInfo{kind: "LaunchJobs", level: 3, at: c.Time, leader: true, term: c.Term}
}

// LaunchResult is the answer to LaunchJobs.
type LaunchResult struct {
	Started int
	Skipped int // because an earlier run was active
}

func (c LaunchJobs) apply(t *tx) (any, error) {
	var out LaunchResult
	for _, l := range c.Launches {
		j := t.next.Job(l.Namespace, l.JobID)
		if j == nil || j.Stop || j.Periodic == nil || j.Runs == nil || j.JobModifyIndex != l.JobModifyIndex ||
			j.Runs.Until != l.Until {
			continue
		}
		active := (j.Periodic.ProhibitOverlap || j.Periodic.Overlap != "") && t.next.anyActive(j)
		if active && !j.Periodic.ProhibitOverlap {
			continue // it is being replaced
		}
		active = active || t.next.waitingRuns(j) >= MaxWaitingRuns
		after := *j
		after.Runs = &Runs{Until: l.Slot, Skipped: active}
		t.putJob(&after)
		id := PeriodicID(j.ID, l.Slot)
		switch {
		case active:
			out.Skipped++
		case t.next.Job(j.Namespace, id) == nil: // else a user forced it in that second
			t.startRun(j, Job{ID: id})
			out.Started++
		}
	}
	return out, nil
}

func (s *Snapshot) anyActive(parent *Job) bool {
	for run := range s.RunsOf(parent.Namespace, parent.ID) {
		if s.RunActive(run) {
			return true
		}
	}
	return false
}

// waitingRuns counts the runs of a job of which nothing runs yet.
func (s *Snapshot) waitingRuns(parent *Job) int {
	n := 0
	for run := range s.RunsOf(parent.Namespace, parent.ID) {
		if s.JobStatus(run) == JobStatusPending {
			n++
		}
	}
	return n
}

// startRun registers a run of a job.
func (t *tx) startRun(parent *Job, run Job) RegisterJobResult {
	j := *parent
	j.ID, j.Name, j.ParentID = run.ID, run.ID, parent.ID
	j.Periodic = nil
	j.ParameterizedJob = nil
	j.Runs = nil
	j.Payload = run.Payload
	j.DispatchIdempotencyToken = run.DispatchIdempotencyToken
	if run.Priority > 0 {
		j.Priority = run.Priority
	}
	if len(run.Meta) > 0 {
		j.Meta = maps.Clone(parent.Meta)
		if j.Meta == nil {
			j.Meta = map[string]string{}
		}
		maps.Copy(j.Meta, run.Meta)
	}
	return t.registerVersion(nil, &j, false)
}

// DispatchJob starts a run of a parameterized job, or of a periodic one out of turn. The result is the
// RegisterJobResult of the run. From level 3 on.
type DispatchJob struct {
	RequestID string
	Namespace string
	JobID     string
	RunID     string // see DispatchID and PeriodicID
	Meta      map[string]string
	Payload   string // in base64
	// IdempotencyToken answers with the run that was dispatched with the same one, as long as it is kept.
	IdempotencyToken string
	Priority         int // 0 is the job's
	Time             int64
}

func (c DispatchJob) info() commandInfo {
	return commandInfo{
		kind: "DispatchJob", level: 3, at: c.Time, request: c.RequestID, object: "job " + c.Namespace + "/" + c.JobID,
	}
}

func (c DispatchJob) apply(t *tx) (any, error) {
	j := t.next.Job(c.Namespace, c.JobID)
	if j == nil {
		return nil, fmt.Errorf("dispatch job %q in namespace %q: %w", c.JobID, c.Namespace, ErrNotFound)
	}
	if err := c.admissible(j); err != nil {
		return nil, fmt.Errorf("dispatch job %q: %w", c.JobID, err)
	}
	run := *j
	run.Priority = cmp.Or(c.Priority, j.Priority)
	if err := t.mayRegister(&run); err != nil {
		return nil, err
	}
	if c.IdempotencyToken != "" {
		for run := range t.next.RunsOf(c.Namespace, c.JobID) {
			if run.DispatchIdempotencyToken == c.IdempotencyToken {
				return registered(run, false), nil
			}
		}
	}
	if t.next.Job(c.Namespace, c.RunID) != nil {
		return nil, fmt.Errorf("dispatch job %q: %s has been started already; try again in a second: %w", c.JobID,
			c.RunID, ErrConflict)
	}
	return t.startRun(j, Job{
		ID: c.RunID, Meta: c.Meta, Payload: c.Payload, DispatchIdempotencyToken: c.IdempotencyToken,
		Priority: c.Priority,
	}), nil
}

// admissible reports why the job does not take the dispatch.
func (c DispatchJob) admissible(j *Job) error {
	infix := dispatchInfix
	if j.Periodic != nil {
		infix = periodicInfix
	}
	switch {
	case !j.StartsRuns():
		return fmt.Errorf("it is neither parameterized nor periodic; `drover job run` runs it: %w", ErrConflict)
	case j.Stop:
		return fmt.Errorf("it is stopped; start it first with `drover job start`: %w", ErrConflict)
	case !strings.HasPrefix(c.RunID, j.ID+infix):
		return fmt.Errorf("a run of it cannot be called %q: %w", truncate(c.RunID, maxNameBytes), ErrInvalid)
	case j.Periodic != nil && (c.Payload != "" || len(c.Meta) > 0):
		return fmt.Errorf("it is periodic and takes neither payload nor meta: %w", ErrInvalid)
	}
	if err := checkKey(c.RunID); err != nil {
		return fmt.Errorf("%w: %w", err, ErrInvalid)
	}
	if j.ParameterizedJob == nil {
		return nil
	}
	return j.ParameterizedJob.accepts(c.Meta, c.Payload != "")
}

// runsOf is what to remember of the runs of a job that is registered or started. What was due is due as long as the
// schedule is the same; a new schedule begins now.
func (t *tx) runsOf(old, j *Job) *Runs {
	switch {
	case !j.StartsRuns():
		return nil
	case old != nil && !old.Stop && old.Runs != nil && sameJSON(old.Periodic, j.Periodic):
		return old.Runs
	case j.Periodic == nil:
		return &Runs{}
	}
	return &Runs{Until: t.next.Date(t.now) / int64(1e9)}
}

// startsLike reports why a job cannot become another kind: what one has left behind would stand in the way of the
// other.
func (j *Job) startsLike(old *Job) error {
	kind := func(j *Job) string {
		switch {
		case j.Periodic != nil:
			return "periodic"
		case j.ParameterizedJob != nil:
			return "parameterized"
		}
		return "neither periodic nor parameterized"
	}
	if before, after := kind(old), kind(j); before != after {
		return fmt.Errorf("register job %q: it is %s, the new version %s; stop it with purge first: %w", j.ID, before,
			after,
			ErrConflict)
	}
	return nil
}

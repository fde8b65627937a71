package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// LaunchJobs starts the runs of periodic jobs that are due. From level 3 on.
type LaunchJobs struct {
	Term     uint64
	Launches []Launch
	Time     int64
}

// Launch is one run that is due. It applies only if the job's JobModifyIndex and Runs.Until are unchanged, so each run
// is launched once even across leader changes.
type Launch struct {
	Namespace      string
	JobID          string
	JobModifyIndex uint64
	Until          int64 // expected Runs.Until of the job
	Slot           int64 // scheduled time, in seconds since the Unix epoch

	Reason string `json:",omitempty"` // becomes the run's Job.Reason; from level 7 on
}

func (c LaunchJobs) info() commandInfo {
	hasReason := slices.ContainsFunc(c.Launches, func(l Launch) bool { return l.Reason != "" })
	level := max(3, needs(feature.ImagePlatforms, hasReason))
	return commandInfo{kind: "LaunchJobs", level: level, at: c.Time, leader: true, term: c.Term}
}

// LaunchResult is the result of LaunchJobs.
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
			continue // the active run is being replaced
		}
		_, canRun := t.next.runGroups(j)
		active = active || !canRun || t.next.waitingRuns(j) >= MaxWaitingRuns
		runs, repeated := t.processSlot(j, l.Slot)
		after := *j
		after.Runs, runs.Skipped = runs, active && !repeated
		t.putJob(&after)
		id := PeriodicID(j.ID, l.Slot)
		switch {
		case repeated:
		case active:
			out.Skipped++
		case t.next.Job(j.Namespace, id) == nil: // otherwise a user forced a run in the same second
			t.startRun(j, Job{ID: id, Reason: l.Reason})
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

// waitingRuns counts the pending runs of a job.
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
	if groups, ok := t.next.runGroups(parent); ok {
		j.TaskGroups = groups
		j.DropHooks()
	}
	j.Periodic = nil
	j.ParameterizedJob = nil
	j.Runs = nil
	j.Payload, j.Reason = run.Payload, cmp.Or(run.Reason, parent.Reason)
	j.DispatchIdempotencyToken = run.DispatchIdempotencyToken
	if run.Priority > 0 {
		j.Priority = run.Priority
	}
	meta := map[string]string{}
	if p := parent.ParameterizedJob; p != nil && t.next.meta.Level >= 4 {
		for _, key := range p.MetaOptional {
			meta[key] = "" // an omitted key can still be interpolated
		}
	}
	if len(meta)+len(run.Meta) > 0 {
		maps.Copy(meta, parent.Meta)
		maps.Copy(meta, run.Meta)
		j.Meta = meta
	}
	return t.registerVersion(nil, &j, false, "")
}

// DispatchJob starts a run of a parameterized job, or forces a run of a periodic job. The result is the
// RegisterJobResult of the run. From level 3 on.
type DispatchJob struct {
	RequestID string
	Namespace string
	JobID     string
	RunID     string // see DispatchID and PeriodicID
	Meta      map[string]string
	Payload   string // in base64
	// IdempotencyToken deduplicates dispatches. An unexpired run with the same token is returned instead.
	IdempotencyToken string
	Priority         int // 0 means the job's priority
	Time             int64

	Reason string `json:",omitempty"` // becomes the run's Job.Reason; from level 7 on
}

func (c DispatchJob) info() commandInfo {
	return commandInfo{
		kind: "DispatchJob", level: max(3, needs(feature.ImagePlatforms, c.Reason != "")),
		at: c.Time, request: c.RequestID, object: "job " + c.Namespace + "/" + c.JobID,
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
	if err := t.checkRegister(&run); err != nil {
		return nil, err
	}
	if c.IdempotencyToken != "" {
		for run := range t.next.RunsOf(c.Namespace, c.JobID) {
			if run.DispatchIdempotencyToken == c.IdempotencyToken && !t.isExpired(run) {
				return registerResult(run, false), nil
			}
		}
	}
	if t.next.Job(c.Namespace, c.RunID) != nil {
		return nil, fmt.Errorf("dispatch job %q: run %s already exists; try again in a second: %w", c.JobID,
			c.RunID, ErrConflict)
	}

	t.forgetOmitted(j)
	return t.startRun(j, Job{
		ID: c.RunID, Meta: c.Meta, Payload: c.Payload, DispatchIdempotencyToken: c.IdempotencyToken,
		Priority: c.Priority, Reason: c.Reason,
	}), nil
}

// admissible returns an error if the job does not accept the dispatch.
func (c DispatchJob) admissible(j *Job) error {
	infix := dispatchInfix
	if j.Periodic != nil {
		infix = periodicInfix
	}
	switch {
	case !j.StartsRuns():
		return fmt.Errorf("the job is neither parameterized nor periodic; run it with `drover job run`: %w",
			ErrConflict)
	case j.Stop:
		return fmt.Errorf("the job is stopped; start it first with `drover job start`: %w", ErrConflict)
	case !strings.HasPrefix(c.RunID, j.ID+infix):
		return fmt.Errorf("invalid run ID %q: %w", truncate(c.RunID, maxNameBytes), ErrInvalid)
	case j.Periodic != nil && (c.Payload != "" || len(c.Meta) > 0):
		return fmt.Errorf("a periodic job accepts neither a payload nor meta: %w", ErrInvalid)
	}
	if err := checkKey(c.RunID); err != nil {
		return fmt.Errorf("%w: %w", err, ErrInvalid)
	}
	if j.ParameterizedJob == nil {
		return nil
	}
	return j.ParameterizedJob.checkInputs(c.Meta, c.Payload != "")
}

// nextRuns returns the Runs of a job that is being registered or started. An unchanged schedule keeps its position, so
// overdue runs are still launched. A new schedule starts now.
func (t *tx) nextRuns(old, j *Job) *Runs {
	switch {
	case !j.StartsRuns():
		return nil
	case old != nil && !old.Stop && old.Runs != nil && sameJSON(old.Periodic, j.Periodic):
		return old.Runs
	case j.Periodic == nil:
		return &Runs{}
	}
	return t.startSchedule(old, j.Periodic)
}

// checkSameKind returns an error if the job would switch between periodic, parameterized and regular. The runs or
// allocations of the old kind would conflict with the new one.
func (j *Job) checkSameKind(old *Job) error {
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
		return fmt.Errorf("register job %q: the job is %s, but the new version is %s; stop and purge the job first: %w",
			j.ID, before,
			after,
			ErrConflict)
	}
	return nil
}

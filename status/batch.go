package status

import (
	"fmt"

	"github.com/drover-io/drover/state"
)

// batch returns the condition of a batch or sysbatch job.
func (s *survey) batch() state.JobCondition {
	finished := s.snap.JobStatus(s.job) == state.JobStatusDead
	complete := s.countBatch(finished)

	c := state.JobCondition{Ready: s.ready, Wanted: s.wanted, Fault: s.fault}
	switch {
	case finished && s.degraded:
		c.Code, c.Severity, c.Summary = state.JobHasFailed, state.JobSeverityError, "failed"
	case finished && len(Unfinished(s.snap, s.job)) > 0:
		how := Interruption(s.snap, s.job)
		c.Code, c.Severity, c.Summary = state.JobHasFailed, state.JobSeverityError, join("failed", string(how))
		if how == Abandoned {
			c.Fault = state.AllocNodeUnreachable
		}
		return c
	case finished:
		c.Code, c.Severity, c.Summary = state.JobIsComplete, state.JobSeverityOK, "complete"
		return c
	case s.ready > 0:
		c.Code, c.Severity, c.Summary = state.JobIsRunning, state.JobSeverityOK, "running"
	default:
		c.Code, c.Severity, c.Summary = state.JobIsStarting, state.JobSeverityInfo, "pending"
	}
	if s.wanted > 1 {
		c.Summary += fmt.Sprintf(" (%d of %d complete)", complete, s.wanted)
	}

	switch {
	case finished:
		return c
	case s.unplaced > 0:
		c.Code, c.Severity = state.JobIsUnplaced, state.JobSeverityWarning
	case s.degraded:
		c.Code, c.Severity = state.JobIsDegraded, state.JobSeverityWarning
	}
	c.Summary = join(c.Summary, s.describeUnplaced(), describeFault(s.fault))
	return c
}

// countBatch counts the replicas of a batch job, and returns how many are complete.
func (s *survey) countBatch(finished bool) (complete int) {
	for i := range s.job.TaskGroups {
		for _, r := range s.wantedIn(&s.job.TaskGroups[i]) {
			s.wanted++
			switch a := r.newest; {
			case r.ready != nil:
				s.ready++
			case a == nil, !finished && !s.isCurrent(a.TaskGroup, a.JobVersion):
			case a.ClientStatus == state.ClientComplete && !a.TerminalDesired():
				complete++
			default:
				s.checkReplica(a)
			}
		}
	}
	return complete
}

// parent returns the condition of a periodic or parameterized job.
func (d *deriver) parent(j *state.Job) state.JobCondition {
	c := state.JobCondition{Code: state.JobIsScheduled, Severity: state.JobSeverityOK, Summary: "scheduled"}
	if j.ParameterizedJob != nil {
		c.Code, c.Summary = state.JobAwaitsDispatch, "waiting for dispatch"
	} else if !j.Periodic.Enabled {
		c.Code, c.Summary = state.JobIsStopped, "schedule disabled"
	}

	runs := RunsOf(d.snap, j)
	c.Summary = join(c.Summary, counted(runs.Active, "active run", "active runs"))

	if how := Interruption(d.snap, runs.LastFinished); how != "" {
		c.Code, c.Severity = state.JobRunFailing, state.JobSeverityError
		c.Summary = join(c.Summary, "last run "+string(how))
		return c
	}

	for _, run := range []*state.Job{runs.LastFinished, runs.LastActive, runs.FirstActive} {
		if run == nil {
			continue
		}
		if last := d.condition(run); last.Severity != state.JobSeverityOK && last.Severity != state.JobSeverityInfo {
			c.Code, c.Severity, c.Fault = state.JobRunFailing, last.Severity, last.Fault
			c.Summary = join(c.Summary, "last run "+string(last.Code))
			break
		}
	}
	return c
}

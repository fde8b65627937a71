package state

import (
	"fmt"
	"strings"
	"time"

	"github.com/drover-io/drover/state/feature"
)

// maxExecJobs limits the one-off jobs of kind OneOffExec that a job has at a time.
const maxExecJobs = 16

// StartExecJob starts a one-off job whose main task is idle, so that a user can run commands in it. The result is its
// RegisterJobResult. From level 6 on.
type StartExecJob struct {
	RequestID string
	Namespace string
	JobID     string
	Version   uint64
	// VersionIndex is the expected JobModifyIndex of that version, whose number a purge would make available again.
	VersionIndex uint64
	Group        string
	Task         string
	RunID        string // see ExecJobID
	Time         int64
}

// ExecJobID returns the ID of a one-off job of kind OneOffExec.
func ExecJobID(parent, unique string) string { return parent + "/" + OneOffExec + "-" + unique }

// IdleTask returns the name of the task whose own command does not run, or "" unless StartExecJob created the job.
func (j *Job) IdleTask() string {
	if j == nil || j.OneOff == nil || j.OneOff.Kind != OneOffExec {
		return ""
	}
	return j.OneOff.Task
}

func (c StartExecJob) info() commandInfo {
	return commandInfo{
		kind: "StartExecJob", level: feature.ExecJobs, at: c.Time, request: c.RequestID,
		object: "job " + c.Namespace + "/" + c.RunID,
	}
}

func (c StartExecJob) apply(t *tx) (any, error) {
	v := t.next.JobVersion(c.Namespace, c.JobID, c.Version)
	if err := c.admissible(t.next, v); err != nil {
		return nil, fmt.Errorf("start a container for job %q: %w", truncate(c.JobID, maxNameBytes), err)
	}

	run := t.next.oneOffOf(v, c.Group, c.Task, c.RunID, OneOffExec)
	run.TaskGroups[0].Singleton = v.Group(c.Group).Singleton // which makes it the only writer of its pool volumes
	idle := run.OneOffTask()
	idle.KillSignal, idle.KillTimeout = "SIGTERM", time.Second
	if err := t.checkRegister(run); err != nil {
		return nil, err
	}
	return t.startOneOff(run), nil
}

func (c StartExecJob) admissible(s *Snapshot, v *Job) error {
	active := 0
	for run := range s.OneOffs(c.Namespace, c.JobID) {
		if run.IdleTask() != "" && !run.Stop {
			active++
		}
	}

	switch j := s.Job(c.Namespace, c.JobID); {
	case j == nil || j.Purge || v == nil || v.JobModifyIndex != c.VersionIndex:
		return ErrNotFound
	case j.IdentityID() != j.ID:
		return fmt.Errorf("it is a run of job %q; name that job instead: %w", j.ParentID, ErrInvalid)
	case v.Group(c.Group) == nil || v.Group(c.Group).Task(c.Task) == nil:
		return fmt.Errorf("the task does not exist: %w", ErrInvalid)
	case !strings.HasPrefix(c.RunID, ExecJobID(j.ID, "")) || s.Job(c.Namespace, c.RunID) != nil:
		return fmt.Errorf("invalid run ID %q: %w", truncate(c.RunID, maxNameBytes), ErrInvalid)
	case active >= maxExecJobs:
		return fmt.Errorf("it has %d such containers already; wait until one exits: %w", active, ErrConflict)
	}
	return nil
}

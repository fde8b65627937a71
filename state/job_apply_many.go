package state

import (
	"fmt"
	"slices"
	"strings"
)

// ApplyJobs registers and stops jobs together: all of them, or none when one cannot be. From level 3 on.
type ApplyJobs struct {
	RequestID string
	Jobs      []AppliedJob
	Stops     []JobAt
	Stack     string // that the jobs belong to from now on; "" leaves each where it is
	Namespace string // of the stack
	// StackModifyIndex is that of the stack that the caller saw, 0 for none.
	StackModifyIndex uint64
	Time             int64
}

// AppliedJob is a job to register.
type AppliedJob struct {
	Job            *Job
	JobModifyIndex uint64 // of the job that the caller saw, 0 for none
	// Submission is the text that the job was made from.
	Submission *Submission `json:",omitempty"`
}

// JobAt is a job as the caller saw it.
type JobAt struct {
	Namespace      string
	ID             string
	JobModifyIndex uint64
}

func (c ApplyJobs) info() commandInfo {
	aliases := slices.ContainsFunc(c.Jobs, func(a AppliedJob) bool { return a.Job.hasAliases() })
	return commandInfo{
		kind: "ApplyJobs", level: levelIf(true, true, aliases), at: c.Time, request: c.RequestID,
		object: fmt.Sprintf("%d jobs of stack %q", len(c.Jobs)+len(c.Stops), truncate(c.Stack, maxNameBytes)),
	}
}

func (c ApplyJobs) validate() error {
	for _, a := range c.Jobs {
		if err := (RegisterJob{Job: a.Job}).validate(); err != nil {
			return err
		}
		// A row must fit into a record of a snapshot, and the job be registered alone.
		if size := len(marshal(a.Job)); size > MaxCommandBytes {
			return fmt.Errorf("register job %q: %d bytes, at most %d: %w", a.Job.ID, size, MaxCommandBytes, ErrLimit)
		}
	}
	return nil
}

// whole reports what is wrong with the command itself.
func (c ApplyJobs) whole() error {
	if n := len(c.Jobs) + len(c.Stops); n == 0 || n > maxApplied {
		return fmt.Errorf("apply %d jobs: together there may be 1 to %d: %w", n, maxApplied, ErrLimit)
	}
	if c.Stack != "" {
		if err := checkName(c.Stack); err != nil {
			return fmt.Errorf("apply stack %q: name: %w: %w", truncate(c.Stack, maxNameBytes), err, ErrInvalid)
		}
	}
	seen := map[JobKey]bool{}
	once := func(k JobKey) error {
		switch {
		case seen[k]:
			return fmt.Errorf("apply job %q: it is there twice: %w", truncate(k.ID, maxNameBytes), ErrInvalid)
		case c.Stack != "" && k.Namespace != c.Namespace:
			return fmt.Errorf("apply stack %q: it is in namespace %q, job %q in %q; "+
				"a stack has one namespace: %w", c.Stack, truncate(c.Namespace, maxNameBytes),
				truncate(k.ID, maxNameBytes), truncate(k.Namespace, maxNameBytes), ErrInvalid)
		}
		seen[k] = true
		return nil
	}
	for _, a := range c.Jobs {
		if a.Job == nil {
			return fmt.Errorf("register a job: there is none: %w", ErrInvalid)
		}
		if err := once(JobKey{a.Job.Namespace, a.Job.ID}); err != nil {
			return err
		}
	}
	for _, s := range c.Stops {
		if err := once(JobKey{s.Namespace, s.ID}); err != nil {
			return err
		}
	}
	return nil
}

func (c ApplyJobs) apply(t *tx) (any, error) {
	if err := c.whole(); err != nil {
		return nil, err
	}
	if err := c.checkIndexes(t.next); err != nil {
		return nil, err
	}
	if err := t.registerAll(c.Stack, c.Jobs); err != nil {
		return nil, err
	}
	for _, s := range c.Stops {
		if _, err := (StopJob{Namespace: s.Namespace, JobID: s.ID}).apply(t); err != nil {
			return nil, err
		}
	}
	if c.Stack != "" {
		if err := t.versionStack(c.Namespace, c.Stack, ""); err != nil {
			return nil, err
		}
	}
	return Done{Index: t.index}, nil
}

// registerAll registers the jobs of a stack, "" for none.
func (t *tx) registerAll(stack string, jobs []AppliedJob) error {
	t.incoming = map[JobKey]*Job{}
	for _, a := range jobs {
		t.incoming[JobKey{a.Job.Namespace, a.Job.ID}] = a.Job
	}
	for _, a := range jobs {
		if err := t.registerIn(stack, a); err != nil {
			return err
		}
	}
	return nil
}

func (t *tx) registerIn(stack string, a AppliedJob) error {
	spec := a.Job
	old := t.next.Job(spec.Namespace, spec.ID)
	if old != nil && stack != "" && old.Stack != "" && old.Stack != stack && !old.Stop {
		return fmt.Errorf("register job %q: it belongs to stack %q; rename it, or stop it first: %w",
			old.ID, old.Stack, ErrConflict)
	}
	if _, err := (RegisterJob{Job: spec, Submission: a.Submission}).apply(t); err != nil {
		return err
	}
	t.joinStack(spec.Namespace, spec.ID, stack)
	return nil
}

// maxNamed is how many changes an error names.
const maxNamed = 10

// checkIndexes says what has changed since the caller looked.
func (c ApplyJobs) checkIndexes(s *Snapshot) error {
	var changes []string
	if c.Stack != "" {
		var at uint64
		if k := s.Stack(c.Namespace, c.Stack); k != nil {
			at = k.ModifyIndex
		}
		if at != c.StackModifyIndex {
			changes = append(changes, fmt.Sprintf("stack %q was applied by somebody else", c.Stack))
		}
	}
	visit := func(k JobKey, seen uint64) {
		if change := s.changeSince(k, seen); change != "" {
			changes = append(changes, change)
		}
	}
	for _, a := range c.Jobs {
		visit(JobKey{a.Job.Namespace, a.Job.ID}, a.JobModifyIndex)
	}
	for _, j := range c.Stops {
		visit(JobKey{j.Namespace, j.ID}, j.JobModifyIndex)
	}
	if len(changes) == 0 {
		return nil
	}
	if more := len(changes) - maxNamed; more > 0 {
		changes = append(changes[:maxNamed], fmt.Sprintf("%d more changes", more))
	}
	return fmt.Errorf("nothing was applied, because meanwhile %s: %w", strings.Join(changes, ", "), ErrIndexMismatch)
}

// changeSince says how a job differs from the one that somebody saw at an index, 0 for none; "" if it does not.
func (s *Snapshot) changeSince(k JobKey, seen uint64) string {
	j := s.Job(k.Namespace, k.ID)
	name := truncate(k.ID, maxNameBytes)
	switch {
	case j == nil && seen == 0, j != nil && j.JobModifyIndex == seen:
		return ""
	case j == nil:
		return fmt.Sprintf("job %q was deleted", name)
	case seen == 0:
		return fmt.Sprintf("job %q was created", name)
	case j.Stop:
		return fmt.Sprintf("job %q was stopped", name)
	}
	return fmt.Sprintf("job %q was changed (it is at version %d)", name, j.Version)
}

// RevertStack brings every job of a stack to the version that it had at a version of the stack, and stops those that
// did not belong to it then: all of them, or none. From level 3 on.
type RevertStack struct {
	RequestID string
	Namespace string
	Name      string
	Version   uint64
	Time      int64
}

func (c RevertStack) info() commandInfo {
	return commandInfo{
		kind: "RevertStack", level: 3, at: c.Time, request: c.RequestID,
		object: fmt.Sprintf("stack %s/%s to version %d", c.Namespace, c.Name, c.Version),
	}
}

func (c RevertStack) apply(t *tx) (any, error) {
	name := truncate(c.Name, maxNameBytes)
	k := t.next.Stack(c.Namespace, c.Name)
	if k == nil {
		return nil, fmt.Errorf("revert stack %q in namespace %q: %w", name, truncate(c.Namespace, maxNameBytes),
			ErrNotFound)
	}
	then := k.Version(c.Version)
	if then == nil {
		return nil, fmt.Errorf("revert stack %q: version %d: %w", name, c.Version, ErrNotFound)
	}
	reason := fmt.Sprintf("stack reverted to version %d", c.Version)
	wanted := map[string]bool{}
	var jobs []AppliedJob
	for _, of := range then.Jobs {
		wanted[of.ID] = true
		v := t.next.JobVersion(c.Namespace, of.ID, of.Version)
		if v == nil {
			return nil, fmt.Errorf("revert stack %q: version %d of job %q: %w", name, of.Version, of.ID, ErrNotFound)
		}
		spec := *v
		spec.Reason = reason
		jobs = append(jobs, AppliedJob{Job: &spec, Submission: t.next.Submission(c.Namespace, of.ID, of.Version)})
	}
	if err := t.registerAll(c.Name, jobs); err != nil {
		return nil, fmt.Errorf("revert stack %q: %w", name, err)
	}
	var stops []string
	for j := range t.next.JobsOfStack(c.Namespace, c.Name) {
		if !j.Stop && !wanted[j.ID] {
			stops = append(stops, j.ID)
		}
	}
	for _, id := range stops {
		if _, err := (StopJob{Namespace: c.Namespace, JobID: id}).apply(t); err != nil {
			return nil, err
		}
	}
	if err := t.versionStack(c.Namespace, c.Name, fmt.Sprintf("reverted to version %d", c.Version)); err != nil {
		return nil, err
	}
	return Done{Index: t.index}, nil
}

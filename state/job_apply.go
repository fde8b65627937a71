package state

import (
	"errors"
	"fmt"
)

// RegisterJob stores a new version of a job, or restarts a stopped one. The result is a RegisterJobResult.
type RegisterJob struct {
	RequestID      string
	Job            *Job
	EnforceIndex   bool // when set the job's JobModifyIndex must equal the field below, 0 for "does not exist"
	JobModifyIndex uint64
	Time           int64
	// Scales says that it changes counts only: what has failed is not tried again. From level 3 on.
	Scales bool `json:",omitempty"`
	// Submission is the text that the job was made from. From level 3 on.
	Submission *Submission `json:",omitempty"`
}

func (c RegisterJob) info() commandInfo {
	s := commandInfo{kind: "RegisterJob", level: 1, at: c.Time, request: c.RequestID}
	if c.Job != nil {
		s.level = levelIf(c.Job.needsLevel2(), c.Job.needsLevel3() || c.Job.hasWideNames() || c.Job.usesTemplates() ||
			c.Job.hasVolumes() || c.Scales || c.Submission != nil, c.Job.hasAliases())
		s.object = "job " + c.Job.Namespace + "/" + c.Job.ID
	}
	return s
}

// RegisterJobResult is the answer to RegisterJob.
type RegisterJobResult struct {
	Namespace      string
	JobID          string
	Version        uint64
	JobModifyIndex uint64
	Changed        bool // false when the same specification was registered again
}

// StopJob stops all allocations of a job; with Purge the row goes too once nothing of it is alive.
type StopJob struct {
	RequestID string
	Namespace string
	JobID     string
	Purge     bool
	Time      int64
	// NoShutdownDelay has tasks get their kill signal at once, also those that wait for it. From level 3 on.
	NoShutdownDelay bool `json:",omitempty"`
}

func (c StopJob) info() commandInfo {
	return commandInfo{
		kind: "StopJob", level: levelIf(false, c.NoShutdownDelay), at: c.Time, request: c.RequestID,
		object: "job " + c.Namespace + "/" + c.JobID,
	}
}

// StopAlloc asks for one allocation to be stopped and placed again.
type StopAlloc struct {
	RequestID string
	AllocID   string
	Time      int64
	// NoShutdownDelay has tasks get their kill signal at once, also those that wait for it. From level 3 on.
	NoShutdownDelay bool `json:",omitempty"`
}

func (c StopAlloc) info() commandInfo {
	return commandInfo{kind: "StopAlloc", level: levelIf(false, c.NoShutdownDelay), at: c.Time, request: c.RequestID,
		object: "alloc " + c.AllocID}
}

// JobKey names a job.
type JobKey struct {
	Namespace string
	ID        string
}

func jobTable() tableSpec[Job] {
	return tableSpec[Job]{
		name: "jobs", key: func(j *Job) string { return rowKey(j.Namespace, j.ID) },
		indexes: (*Job).indexes, hash: (*Job).hash, times: (*Job).times,
		commands: []commandKind{
			command[RegisterJob](), command[StopJob](), command[RunAgain](), command[SteerRollout](),
			command[TagVersion](), command[UntagVersion](),
			command[LaunchJobs](), command[DispatchJob](),
		},
		topic: TopicJob, payload: func(j *Job) EventPayload { return EventPayload{Job: j} },
		eventType: func(before, after *Job) string {
			switch {
			case after == nil:
				return EventJobRemoved
			case before != nil && before.JobModifyIndex == after.JobModifyIndex:
				return EventJobUpdated
			case after.Stop:
				return EventJobDeregistered
			}
			return EventJobRegistered
		},
	}
}

// jobVersionTable has jobs as they were registered. It has no topic: each version was the job's row once.
func jobVersionTable() tableSpec[Job] {
	return tableSpec[Job]{
		name: "job-versions", key: func(j *Job) string { return versionKey(j.Namespace, j.ID, j.Version) },
		indexes: (*Job).indexes, hash: (*Job).hash, times: (*Job).times,
	}
}

func versionKey(namespace, id string, version uint64) string {
	return fmt.Sprintf("%s\x00%s\x00%016x", namespace, id, version)
}

func (j *Job) indexes() (created, modified *uint64) { return &j.CreateIndex, &j.ModifyIndex }

func (j *Job) times() []int64 {
	out := []int64{j.SubmitTime}
	if j.Blocked != nil {
		out = append(out, j.Blocked.Since)
	}
	if j.Rollout != nil {
		for _, name := range sortedKeys(j.Rollout.Groups) {
			out = append(out, j.Rollout.Groups[name].Since)
		}
	}
	if j.VersionTag != nil {
		out = append(out, j.VersionTag.TaggedTime)
	}
	if j.Runs != nil {
		out = append(out, j.Runs.Stopped)
	}
	return out
}

// maxVersions is how many versions of a job are kept although nothing refers to them.
const maxVersions = 6

func (c RegisterJob) apply(t *tx) (any, error) {
	if c.Job == nil {
		return nil, fmt.Errorf("register a job: there is none: %w", ErrInvalid)
	}
	if err := c.Job.admissible(); err != nil {
		return nil, fmt.Errorf("register job %q: %w: %w", truncate(c.Job.ID, maxNameBytes), err, ErrInvalid)
	}
	old := t.next.Job(c.Job.Namespace, c.Job.ID)
	if err := c.checkIndex(old); err != nil {
		return nil, err
	}
	if old != nil && old.Type != c.Job.Type {
		return nil, fmt.Errorf("register job %q: it is a %s job, not %s; stop it with purge first: %w",
			old.ID, old.Type, c.Job.Type, ErrConflict)
	}
	if old != nil {
		if err := c.Job.startsLike(old); err != nil {
			return nil, err
		}
	}
	if err := t.mayChange(c.Job, t.onlyScalesDown(c, old)); err != nil {
		return nil, err
	}
	res := c.register(t, old)
	t.keepText(res, c.Submission)
	return res, nil
}

// register stores what is new of a job that may be registered.
func (c RegisterJob) register(t *tx, old *Job) RegisterJobResult {
	switch same := old != nil && old.SpecEqual(c.Job); {
	case same && old.Rollout.triedInVain() && !c.Scales:
		return t.tryAgain(old, c.Job)
	case same:
		return t.startAgain(old)
	}
	return t.registerVersion(old, c.Job, c.Scales)
}

// registerVersion stores a new version of a job.
func (t *tx) registerVersion(old, spec *Job, scales bool) RegisterJobResult {
	j := *spec
	j.Stop = false
	j.Purge = false
	j.Blocked = nil
	j.Rollout = nil
	j.Reason = truncate(j.Reason, maxTextBytes)
	j.VersionTag = nil
	j.Stack = ""
	j.SubmittedBy = t.actor
	j.Version = 0
	// Versions of a purged job count too: allocations may refer to them.
	if kept := t.next.JobVersions(j.Namespace, j.ID); len(kept) > 0 {
		j.Version = kept[0].Version + 1
	}
	j.SubmitTime = t.now
	j.CreateIndex = t.index
	j.JobModifyIndex = t.index
	if old != nil {
		j.CreateIndex, j.Stack = old.CreateIndex, old.Stack
	}
	j.StartIndex = t.startOf(old, &j)
	old = t.noteWorked(old)
	j.Runs = t.runsOf(old, &j)
	t.beginRollout(old, &j, scales)
	if old != nil {
		before := *old
		t.endRollout(&before, RolloutCancelled, fmt.Sprintf("version %d was registered", j.Version))
	}
	t.putJob(&j)
	t.wantNamespace(j.Namespace)
	t.next.versions.put(t, &j)
	t.offer(&j)
	t.ownDefaultVolumes(&j)
	if old != nil && !old.Stop && !scales {
		t.updateInPlace(&j)
	}
	t.pruneVersions(j.Namespace, j.ID)
	return registered(&j, true)
}

// mayRegister asks what the cluster as a whole says to a job.
func (t *tx) mayRegister(j *Job) error { return t.mayChange(j, false) }

// mayChange is mayRegister. A job that is older than its namespace's limits may still be scaled down.
func (t *tx) mayChange(j *Job, scalesDown bool) error {
	if c := t.next.meta.Scheduler; c != nil && c.RejectJobRegistration {
		return fmt.Errorf("register job %q: the scheduler configuration rejects job registrations; "+
			"an operator may change that with operator scheduler set-config: %w", j.ID, ErrConflict)
	}
	var refused error
	if !scalesDown {
		refused = t.next.CheckNamespace(j)
	}
	if err := errors.Join(refused, t.mayDepend(j), t.checkServices(j), t.next.CheckIngress(j)); err != nil {
		return err
	}
	return t.checkPool(j)
}

func (c RegisterJob) checkIndex(old *Job) error {
	if !c.EnforceIndex {
		return nil
	}
	switch {
	case old == nil && c.JobModifyIndex != 0:
		return fmt.Errorf("register job %q: check index is %d, the job does not exist: %w",
			c.Job.ID, c.JobModifyIndex, ErrIndexMismatch)
	case old != nil && c.JobModifyIndex != old.JobModifyIndex:
		return fmt.Errorf("register job %q: check index is %d, the job's modify index %d; plan again: %w",
			c.Job.ID, c.JobModifyIndex, old.JobModifyIndex, ErrIndexMismatch)
	}
	return nil
}

// startAgain answers the registration of what is registered already: only a stopped job changes.
func (t *tx) startAgain(old *Job) RegisterJobResult {
	if !old.Stop {
		return registered(old, false)
	}
	j := *old
	j.Stop, j.Purge, j.Runs = false, false, t.runsOf(old, old)
	j.JobModifyIndex, j.StartIndex = t.index, t.startOf(old, old)
	t.putJob(&j)
	return registered(&j, false)
}

func registered(j *Job, changed bool) RegisterJobResult {
	return RegisterJobResult{
		Namespace: j.Namespace, JobID: j.ID, Version: j.Version, JobModifyIndex: j.JobModifyIndex, Changed: changed,
	}
}

// pruneVersions drops the versions of a job that are neither current, nor referred to by allocations or stacks, nor
// tagged, nor among the newest of a job that still exists.
func (t *tx) pruneVersions(namespace, id string) {
	kept := t.next.JobVersions(namespace, id)
	j := t.next.Job(namespace, id)
	if j != nil && len(kept) <= maxVersions {
		return
	}
	used := map[uint64]bool{}
	for _, v := range t.next.keptByStacks(namespace, id) {
		used[v] = true
	}
	if j != nil {
		for _, v := range t.next.stableVersions(j) {
			used[v] = true
		}
		for _, v := range kept {
			used[v.Version] = used[v.Version] || v.VersionTag != nil && v.CreateIndex == j.CreateIndex
		}
	}
	for a := range t.next.AllocsByJob(namespace, id) {
		used[a.JobVersion] = true
	}
	var gone []*Job
	for i, v := range kept {
		if used[v.Version] || j != nil && (i < maxVersions || v.Version == j.Version) {
			continue
		}
		t.next.versions.remove(t, versionKey(namespace, id, v.Version))
		t.dropText(v)
		gone = append(gone, v)
	}
	t.unoffer(gone)
}

func (c StopJob) apply(t *tx) (any, error) {
	old := t.next.Job(c.Namespace, c.JobID)
	if old == nil {
		return nil, fmt.Errorf("stop job %q in namespace %q: %w", c.JobID, c.Namespace, ErrNotFound)
	}
	if c.NoShutdownDelay {
		t.rushJob(c.Namespace, c.JobID)
	}
	if old.Stop && (old.Purge || !c.Purge) {
		return Done{Index: t.index}, nil
	}
	j := *old
	j.Stop = true
	j.Purge = c.Purge
	j.Blocked = nil
	j.JobModifyIndex = t.index
	if j.Runs != nil {
		j.Runs = &Runs{Until: j.Runs.Until, Stopped: t.now}
	}
	t.endRollout(&j, RolloutCancelled, "the job was stopped")
	t.putJob(&j)
	return Done{Index: t.index}, nil
}

func (c StopAlloc) apply(t *tx) (any, error) {
	old := t.next.Alloc(c.AllocID)
	switch {
	case old == nil:
		return nil, fmt.Errorf("stop allocation %q: %w", c.AllocID, ErrNotFound)
	case old.TerminalClient():
		return nil, fmt.Errorf("stop allocation %q: it is %s already: %w", old.ID, old.ClientStatus, ErrConflict)
	}
	if c.NoShutdownDelay {
		old = t.rush(old)
	}
	if old.TerminalDesired() || old.Migrate {
		return Done{Index: t.index}, nil
	}
	a := *old
	a.Migrate = true
	t.putAlloc(&a)
	return Done{Index: t.index}, nil
}

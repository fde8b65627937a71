package state

import (
	"errors"
	"fmt"

	"github.com/drover-io/drover/state/cause"
	"github.com/drover-io/drover/state/feature"
)

// RegisterJob stores a new version of a job, or restarts a stopped one. The result is a RegisterJobResult.
type RegisterJob struct {
	RequestID      string
	Job            *Job
	EnforceIndex   bool // require the JobModifyIndex below; 0 means that the job must not exist
	JobModifyIndex uint64
	Time           int64
	// Scales marks a change of counts only, which does not retry a failed rollout. From level 3 on.
	Scales bool `json:",omitempty"`
	// Submission is the job's source text. From level 3 on.
	Submission *Submission `json:",omitempty"`
	// ScaleMessage is the user's explanation of a change that Scales marks. From level 4 on.
	ScaleMessage string `json:",omitempty"`
	// Stopped stores the job without starting it; see Job.NeverStarted. From level 4 on.
	Stopped bool `json:",omitempty"`
	// Restore makes the version wait until the data of an earlier one has been restored. From level 7 on.
	Restore *SnapshotRestore `json:",omitempty"`
	// Release is the version's record. Without one, a new version inherits it. From level 8 on.
	Release *Release `json:",omitempty"`
	// PausesSource marks a user's revert of a job whose stack follows Git. From level 8 on.
	PausesSource bool `json:",omitempty"`
}

func (c RegisterJob) info() commandInfo {
	s := commandInfo{kind: "RegisterJob", level: 1, at: c.Time, request: c.RequestID}
	if c.Job != nil {
		s.level = max(
			needs(2, c.Job.needsLevel2()),
			needs(3, c.Job.needsLevel3() || c.Job.hasWideNames() || c.Job.usesTemplates() || c.Job.hasVolumes()),
			needs(3, c.Scales || c.Submission != nil),
			needs(4, c.Job.needsLevel4() || c.ScaleMessage != "" || c.Stopped),
			needs(5, c.Job.needsLevel5()),
			needs(feature.Releases, c.Job.usesReleaseFields()),
			needs(feature.UpdateSnapshots, c.Job.usesUpdateSnapshots() || c.Restore != nil),
			needs(feature.DefaultSnapshots, c.Job.needsDefaultSnapshots()),
			needs(feature.NewerImages, c.Job.usesImagePolicy()),
			needs(6, c.Job.needsLevel6()),
			needs(feature.ImagePlatforms, c.Job.hasPlatforms()),
			needs(feature.IngressOptions, c.Job.hasIngressOptions()),
			needsRelease(c.Release),
			needs(feature.SourcePauses, c.PausesSource),
			needs(feature.KeptOperations, c.Job.hasDeclaredCounts()),
		)
		s.object = "job " + c.Job.Namespace + "/" + c.Job.ID
	}
	return s
}

// RegisterJobResult is the result of RegisterJob.
type RegisterJobResult struct {
	Namespace      string
	JobID          string
	Version        uint64
	JobModifyIndex uint64
	Changed        bool // false when the same specification was registered again
}

// StopJob stops all allocations of a job. With Purge, the job is deleted once no allocation is live.
type StopJob struct {
	RequestID string
	Namespace string
	JobID     string
	Purge     bool
	Time      int64
	// NoShutdownDelay skips shutdown_delay, including delays that are in progress. From level 3 on.
	NoShutdownDelay bool `json:",omitempty"`
	// Replaced is set if the job is a run that makes way for the next one. From level 6 on.
	Replaced bool `json:",omitempty"`
}

func (c StopJob) info() commandInfo {
	level := max(needs(feature.NoShutdownDelay, c.NoShutdownDelay), needs(feature.RunOutcomes, c.Replaced))
	return commandInfo{
		kind: "StopJob", level: level, at: c.Time, request: c.RequestID,
		object: "job " + c.Namespace + "/" + c.JobID,
	}
}

// JobKey identifies a job.
type JobKey struct {
	Namespace string
	ID        string
}

func jobTable() tableSpec[Job] {
	return tableSpec[Job]{
		name: "jobs", key: func(j *Job) string { return rowKey(j.Namespace, j.ID) },
		backup:  backupPlain,
		indexes: (*Job).indexes, hash: (*Job).hash, times: (*Job).times, labels: (*Job).storedLabels,
		commands: []commandKind{
			command[RegisterJob](), command[StopJob](), command[RunAgain](), command[SteerRollout](),
			command[TagVersion](), command[UntagVersion](), command[RenewPods](), command[StartExecJob](),
			command[LaunchJobs](), command[DispatchJob](), command[ScaleGroup](), command[ScaleTask](),
			command[RecordSnapshots](), command[RequestFailFast](), command[CloseNetworks](),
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

// jobVersionTable describes the table of job versions. It has no event topic, because the job table already publishes
// each version.
func jobVersionTable() tableSpec[Job] {
	return tableSpec[Job]{
		name: "job-versions", key: func(j *Job) string { return versionKey(j.Namespace, j.ID, j.Version) },
		backup:  backupPlain,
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
		for _, u := range j.Rollout.Snapshots {
			out = append(out, u.FailingSince)
		}
	}
	if j.VersionTag != nil {
		out = append(out, j.VersionTag.TaggedTime)
	}
	if j.Runs != nil {
		out = append(out, j.Runs.Stopped)
		if h := j.Runs.History; h != nil {
			out = append(out, h.Began)
		}
	}
	for _, name := range sortedKeys(j.Scaled) {
		out = append(out, j.Scaled[name].times()...)
	}
	return out
}

// maxVersions is the number of recent job versions that are retained even if nothing refers to them.
const maxVersions = 6

func (c RegisterJob) apply(t *tx) (any, error) {
	if c.Job == nil {
		return nil, fmt.Errorf("register job: job is missing: %w", ErrInvalid)
	}
	if err := c.Job.admissible(); err != nil {
		return nil, fmt.Errorf("register job %q: %w: %w", truncate(c.Job.ID, maxNameBytes), err, ErrInvalid)
	}
	c.Job = c.Job.withoutScheduleOf()
	old := t.next.Job(c.Job.Namespace, c.Job.ID)
	if err := c.checkIndex(old); err != nil {
		return nil, err
	}
	err := errors.Join(t.next.checkNotOneOff(c.Job), t.next.checkSchedules(c.Job), t.next.checkNotHeld(c.Job))
	if err != nil {
		return nil, err
	}
	if old != nil && old.Type != c.Job.Type {
		return nil,
			fmt.Errorf("register job %q: cannot change the type from %s to %s; stop and purge the job first: %w",
				old.ID, old.Type, c.Job.Type, ErrConflict)
	}
	if c.Stopped && old != nil && !old.NeverStarted() {
		return nil, fmt.Errorf("register job %q as stopped: the job exists and has been started or purged: %w", old.ID,
			ErrConflict)
	}
	if old != nil {
		if err := c.Job.checkSameKind(old); err != nil {
			return nil, err
		}
	}
	if err := t.checkChange(c.Job, t.onlyScalesDown(c, old)); err != nil {
		return nil, err
	}
	t.reverting = isRevert(old, c.Job)
	if !c.Scales {
		if err := t.configureVolumes(old, c.Job); err != nil {
			return nil, err
		}
	}
	t.scaleMessage, t.jobSource = c.ScaleMessage, c.Submission
	res := c.register(t, old)
	if old != nil && !c.Scales {
		t.retryFailed(res.Namespace, res.JobID)
		t.syncSchedules(res.Namespace, res.JobID)
	}
	t.putSubmission(res, c.Submission)
	t.putRelease(res, c.Release)
	c.pauseSource(t, old)
	return c.restoreData(t, res)
}

// register stores a job that has passed all checks. It creates a version only if needed.
func (c RegisterJob) register(t *tx, old *Job) RegisterJobResult {
	if old != nil && !c.Scales {
		if t.isExpiredFailure(old) || t.next.isFailedHook(old, c.Job) {
			old = t.runAgain(old)
		}
		t.retryFailedExits(old)
		old = t.acceptRollback(old, c.Job)
	}

	switch same := c.repeats(old); {
	case same && c.Stopped:
		return registerResult(old, false)
	case c.Stopped:
		return t.registerStopped(old, c.Job)
	case same && old.Rollout.unsuccessful() && !c.Scales:
		return t.retryVersion(old, c.Job)
	case same && t.next.hasOutdatedPods(old) && (old.Stop || !c.Scales):
		return t.renewPods(old)
	case same && old.cause() != cause.RegisteredStopped: // otherwise the first start needs a version with a rollout
		return t.restartJob(old)
	}
	return t.registerVersion(old, c.Job, c.Scales, "")
}

// repeats reports whether the job is the same as old, which may be nil. After a purge, a BeforeDeploy command needs a
// first deployment again.
func (c RegisterJob) repeats(old *Job) bool {
	return old != nil && old.SpecEqual(c.Job) && !(old.Purge && old.hasBefore())
}

// NeverStarted reports whether the job was registered as stopped, and has not been started or purged since. Such a job
// is not garbage collected.
func (j *Job) NeverStarted() bool { return j.Stop && !j.Purge && j.cause() == cause.RegisteredStopped }

func (j *Job) cause() cause.Code { return cause.OfVersion(j.Cause, j.Reason, j.Version) }

// registerStopped stores a stopped version of a job. It has no rollout and claims no host names.
func (t *tx) registerStopped(old, spec *Job) RegisterJobResult {
	j := t.newVersion(old, spec)
	j.Stop = true
	j.Reason, j.Cause = "registered as stopped", cause.RegisteredStopped.AtLevel(t.next.meta.Level)
	j.Runs = t.nextRuns(nil, &j)
	t.putJob(&j)
	t.ensureNamespace(j.Namespace)
	versionRows(t.next).put(t, &j)
	t.registerServices(&j)
	t.claimDefaultVolumes(&j)
	t.inheritRelease(old, spec, &j)
	t.pruneVersions(j.Namespace, j.ID)
	return registerResult(&j, true)
}

// newVersion returns spec as the version that follows old, which may be nil.
func (t *tx) newVersion(old, spec *Job) Job {
	j := *spec
	j.ClearClusterFields()
	j.Reason = truncate(spec.Reason, maxTextBytes)
	j.SubmittedBy, j.Origin, j.ScheduleOf = t.actor, spec.inheritedOrigin(), spec.ScheduleOf
	j.Defaults = t.next.defaultsFor(old, &j, t.jobSource)
	j.PodVariables = t.podVariables(old, &j)
	j.AdoptedPods = t.next.adoptedPods(old, &j)
	j.ImagePlatforms = t.next.PlatformsFor(spec)
	j.TriedImages = t.next.triedImages(old, &j)
	j.ClosesRoutedPorts = t.next.closesRoutedPorts(&j)
	j.NetworksClosed, j.KeptInternal = t.next.closesNetworks(old, &j), t.next.keptInternal(old, spec)
	j.PortsOnAllAddresses = t.next.publishesOnAllAddresses(old, &j)
	// Continue after the versions of a purged job, because allocations may still refer to them.
	if versions := t.next.JobVersions(j.Namespace, j.ID); len(versions) > 0 {
		j.Version = versions[0].Version + 1
	}
	j.SubmitTime = t.now
	j.CreateIndex = t.index
	j.JobModifyIndex = t.index
	if old != nil {
		j.CreateIndex, j.Stack = old.CreateIndex, old.Stack
		j.PurgeIndex = t.purgeIndex(old)
		j.PolicyChanged = old.PolicyChanged || t.next.changesPodPolicy(&j)
	}
	if old != nil && !old.Purge {
		j.Replaces = old.Replaces
	}
	return j
}

// registerVersion stores a new version of a job. The description of the cancelled rollout is stored, so its wording
// must not change.
func (t *tx) registerVersion(old, spec *Job, scales bool, why cause.Code) RegisterJobResult {
	j := t.newVersion(old, spec)
	if scales && old != nil && !old.Stop {
		j.PodVariables = old.PodVariables // new values would start a deployment, even during a pause
		j.FailFastRequested = old.FailFastRequested && old.Rollout != nil && !old.Rollout.Ended()
		j.ClosesRoutedPorts = old.ClosesRoutedPorts // an autoscaler must not cut off clients
	}
	if t.next.meta.Level >= feature.KeptOperations {
		j.DeclaredCounts = declaredCountsFor(old, spec, scales)
	}
	j.Cause = why.AtLevel(t.next.meta.Level)
	j.Hold = t.holdFor(old, &j, scales)
	j.StartIndex = t.startIndex(old, &j)
	old = t.recordProgress(old)
	j.Runs = t.nextRuns(old, &j)
	declared := j.TaskGroups
	old = t.wakeForVersion(old, &j, scales)
	t.keepCounts(old, &j, scales)
	t.beginRollout(old, &j, scales)
	t.planBefore(old, spec, &j, scales)
	t.planSnapshots(old, spec, &j, scales)
	t.planLatestUpdate(old, spec, &j, scales)
	t.planPredecessors(old, &j)
	if scales && j.Rollout != nil && old != nil && old.Rollout != nil {
		j.Rollout.Unrestored = old.Rollout.Unrestored
	}
	if old != nil {
		before := *old
		t.endRollout(&before, RolloutCancelled, fmt.Sprintf("version %d was registered", j.Version))
	}
	t.putJob(&j)
	t.ensureNamespace(j.Namespace)
	if j.Scaled == nil {
		versionRows(t.next).putFrom(t, jobRows(t.next), &j)
	} else {
		version := j
		version.TaskGroups, version.Scaled = declared, nil
		versionRows(t.next).put(t, &version)
	}
	t.registerServices(&j)
	t.claimDefaultVolumes(&j)
	if old != nil && !old.Stop && !scales {
		t.updateInPlace(&j)
	}
	t.inheritRelease(old, spec, &j)
	if scales {
		t.recordScaling(old, &j)
	} else {
		t.noteVersion(&j, why != "")
	}
	t.pruneVersions(j.Namespace, j.ID)
	return registerResult(&j, true)
}

// checkRegister returns an error if the cluster's state or configuration does not allow the job.
func (t *tx) checkRegister(j *Job) error { return t.checkChange(j, false) }

// checkChange is like checkRegister, but skips the namespace's limits if scalesDown is set. A job that predates those
// limits can therefore still be scaled down.
func (t *tx) checkChange(j *Job, scalesDown bool) error {
	if c := t.next.meta.Scheduler; c != nil && c.RejectJobRegistration {
		return fmt.Errorf("register job %q: the scheduler configuration rejects job registrations; an operator can "+
			"change that with `drover operator scheduler set-config`: %w", j.ID, ErrConflict)
	}
	var namespaceErr error
	if !scalesDown {
		namespaceErr = t.next.CheckNamespace(j)
	}
	if err := errors.Join(namespaceErr, t.checkDependencies(j), t.checkServices(j), t.next.checkProjectNames(j),
		t.next.checkIngress(j, t.incoming, t.routes), t.next.CheckCSIPlugins(j)); err != nil {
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
		return fmt.Errorf("register job %q: check index is %d, but the job does not exist: %w",
			c.Job.ID, c.JobModifyIndex, ErrIndexMismatch)
	case old != nil && c.JobModifyIndex != old.JobModifyIndex:
		return fmt.Errorf("register job %q: check index is %d, but the job's modify index is %d; run the plan "+
			"again: %w",
			c.Job.ID, c.JobModifyIndex, old.JobModifyIndex, ErrIndexMismatch)
	}
	return nil
}

// restartJob handles the registration of an unchanged specification. It starts a stopped job and otherwise does
// nothing.
func (t *tx) restartJob(old *Job) RegisterJobResult {
	if !old.Stop {
		return registerResult(old, false)
	}
	j := *old
	if old.Purge { // the job starts over
		j.restoreDeclaredCounts()
		j.Scaled, j.DeclaredCounts, j.Replaces = nil, nil, nil
	}
	j.Stop, j.Purge, j.Paused = false, false, false
	j.ReplacedBy = nil
	j.Hold = old.holdAfterStart()
	j.PurgeIndex = t.purgeIndex(old)
	j.Runs = t.nextRuns(old, old)
	j.JobModifyIndex = t.index
	j.StartIndex = t.startIndex(old, old)
	t.putJob(&j)
	return registerResult(&j, false)
}

func registerResult(j *Job, changed bool) RegisterJobResult {
	return RegisterJobResult{
		Namespace: j.Namespace, JobID: j.ID, Version: j.Version, JobModifyIndex: j.JobModifyIndex, Changed: changed,
	}
}

func (c StopJob) apply(t *tx) (any, error) {
	defer t.recordStop(c.Namespace, c.JobID)
	defer t.setPaused(c.Namespace, c.JobID, !c.Purge)
	return c.stop(t)
}

func (c StopJob) stop(t *tx) (any, error) {
	old := t.next.Job(c.Namespace, c.JobID)
	if old == nil {
		return nil, fmt.Errorf("stop job %q in namespace %q: %w", c.JobID, c.Namespace, ErrNotFound)
	}
	if c.NoShutdownDelay {
		t.skipJobShutdownDelay(c.Namespace, c.JobID)
	}
	if c.Replaced && !t.next.RunActive(old) { // it has just finished, and keeps that result
		return Done{Index: t.index}, nil
	}
	why := t.next.causeAfterStop(old, c.Replaced)
	if old.Stop && (old.Purge || !c.Purge) && len(old.ReplacedBy) == 0 && why == old.Cause {
		return Done{Index: t.index}, nil
	}
	j := *old
	j.Stop, j.Cause = true, why
	j.Purge, j.ReplacedBy = c.Purge, nil
	j.Blocked = nil
	j.JobModifyIndex = t.index
	if j.Runs != nil {
		j.Runs = &Runs{Until: j.Runs.Until, Stopped: t.now, History: j.Runs.History}
	}
	t.recordWorking(&j)
	t.endRollout(&j, RolloutCancelled, "the job was stopped")
	t.putJob(&j)
	t.syncSchedules(j.Namespace, j.ID)
	return Done{Index: t.index}, nil
}

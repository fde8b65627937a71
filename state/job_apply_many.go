package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/state/feature"
)

// ApplyJobs atomically registers and stops several jobs. From level 3 on.
type ApplyJobs struct {
	RequestID string
	Jobs      []AppliedJob
	Stops     []JobAt
	Stack     string // stack that the jobs join; "" leaves their membership unchanged
	Namespace string // of the stack
	// StackModifyIndex is the expected ModifyIndex of the stack, or 0 if it must not exist.
	StackModifyIndex uint64
	Time             int64

	Origins *OriginCheck `json:",omitempty"` // set for Kubernetes manifests
	// Variables are written first, so that no version runs with the values of another. From level 6 on.
	Variables []PutVariable `json:",omitempty"`

	Source *SourceApply `json:",omitempty"` // set if the stack's Git source applies; from level 7 on
	Reason string       `json:",omitempty"` // of the stack's new version; from level 7 on
}

// AppliedJob is a job to register.
type AppliedJob struct {
	Job            *Job
	JobModifyIndex uint64 // expected index, or 0 if the job must not exist
	// Submission is the job's source text.
	Submission *Submission `json:",omitempty"`
	Release    *Release    `json:",omitempty"` // as in RegisterJob
}

// JobAt identifies a job and its expected JobModifyIndex.
type JobAt struct {
	Namespace      string
	ID             string
	JobModifyIndex uint64
}

func (c ApplyJobs) info() commandInfo {
	level4 := slices.ContainsFunc(c.Jobs, func(a AppliedJob) bool { return a.Job.needsLevel4() })
	level5 := slices.ContainsFunc(c.Jobs, func(a AppliedJob) bool { return a.Job.needsLevel5() })
	level6 := slices.ContainsFunc(c.Jobs, func(a AppliedJob) bool { return a.Job.needsLevel6() })
	level6 = level6 || c.Origins != nil || len(c.Variables) > 0
	level7 := slices.ContainsFunc(c.Jobs, func(a AppliedJob) bool { return a.Job != nil && a.Job.hasPlatforms() })
	level := max(feature.Stacks, needs(4, level4), needs(5, level5), needs(6, level6), needs(7, level7))
	level = max(level, needs(feature.NewerImages, c.Reason != ""))
	for _, a := range c.Jobs {
		level = max(level, needs(feature.Releases, a.Job.usesReleaseFields()))
		level = max(level, needs(feature.UpdateSnapshots, a.Job.usesUpdateSnapshots()))
		level = max(level, needs(feature.DefaultSnapshots, a.Job.needsDefaultSnapshots()))
		level = max(level, needs(feature.NewerImages, a.Job.usesImagePolicy()))
		level = max(level, needs(feature.IngressOptions, a.Job.hasIngressOptions()))
		level = max(level, needsRelease(a.Release))
		level = max(level, needs(feature.KeptOperations, a.Job.hasDeclaredCounts()))
	}
	info := commandInfo{
		kind: "ApplyJobs", level: level, at: c.Time, request: c.RequestID,
		object: fmt.Sprintf("%d jobs of stack %q", len(c.Jobs)+len(c.Stops), truncate(c.Stack, maxNameBytes)),
	}
	if c.Source != nil {
		info.level, info.leader, info.term = max(level, feature.StackSources), true, c.Source.Term
	}
	return info
}

// maxAppliedBlocks limits the parts of jobs that take the most time.
const maxAppliedBlocks = 10_000

// maxAppliedPlugins limits the csi_plugin blocks, each of which is compared with all others of its ID.
const maxAppliedPlugins = 200

// ApplySize adds up the jobs of an ApplyJobs command, so that a caller can stop parsing at the first that is too many.
type ApplySize struct {
	jobs, blocks, bytes, volumes, conditions, meta, plugins int

	// The row of a service lists its jobs, and each of them writes it.
	definers map[string]int // by service
	pairs    int            // of jobs that define the same service
}

// Add counts a job. It returns an error that wraps ErrLimit if the jobs no longer fit into one command.
func (s *ApplySize) Add(j *Job) error {
	s.jobs++
	s.bytes += len(marshal(j))
	s.volumes += j.volumeCount()
	s.conditions += j.conditionCost()
	s.meta += j.metaCost()
	s.plugins += len(j.CSIPlugins())
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		s.blocks += 1 + len(g.Services)
		for k := range g.Tasks {
			s.blocks += 1 + len(g.Tasks[k].Services) + len(g.Tasks[k].Templates)
		}
	}

	if s.definers == nil {
		s.definers = map[string]int{}
	}
	for _, name := range j.serviceNames() {
		s.pairs += s.definers[rowKey(j.Namespace, name)]
		s.definers[rowKey(j.Namespace, name)]++
	}

	switch {
	case s.jobs > maxApplied:
		return fmt.Errorf("the number of jobs must be between 1 and %d: %w", maxApplied, ErrLimit)
	case s.bytes > MaxAppliedBytes:
		return fmt.Errorf("the jobs have more than %d bytes with all defaults filled in: %w", MaxAppliedBytes, ErrLimit)
	case s.conditions > 2*maxConditionCost, s.meta > 2*maxMetaCost:
		return fmt.Errorf("the constraints or the meta of the jobs are too expensive to evaluate: %w", ErrLimit)
	case s.pairs > maxApplied*maxApplied/2:
		return fmt.Errorf("too many of the jobs define the same services: %w", ErrLimit)
	case s.blocks > maxAppliedBlocks:
		return fmt.Errorf("the jobs have more than %d groups, tasks, services and templates: %w", maxAppliedBlocks,
			ErrLimit)
	case s.plugins > maxAppliedPlugins:
		return fmt.Errorf("the jobs have more than %d csi_plugin blocks: %w", maxAppliedPlugins, ErrLimit)
	case s.volumes > maxVolumeUses:
		return fmt.Errorf("the jobs use more than %d volumes: %w", maxVolumeUses, ErrLimit)
	}
	return nil
}

func (c ApplyJobs) validate() error {
	for _, a := range c.Jobs {
		if err := (RegisterJob{Job: a.Job, Release: a.Release}).validate(); err != nil {
			return err
		}
		// Each job must fit into a snapshot record, and into a RegisterJob command.
		if size := len(marshal(a.Job)); size > MaxCommandBytes {
			return fmt.Errorf("register job %q: the job is %d bytes long, the limit is %d: %w", a.Job.ID, size,
				MaxCommandBytes, ErrLimit)
		}
	}
	return nil
}

// admissible returns an error if the command is malformed, regardless of the stored state.
func (c ApplyJobs) admissible() error {
	if n := len(c.Jobs) + len(c.Stops); n == 0 || n > maxApplied {
		return fmt.Errorf("apply %d jobs: the number of jobs must be between 1 and %d: %w", n, maxApplied, ErrLimit)
	}
	if c.Stack != "" {
		if err := checkName(c.Stack); err != nil {
			return fmt.Errorf("apply stack %q: name: %w: %w", truncate(c.Stack, maxNameBytes), err, ErrInvalid)
		}
	}
	seen := map[JobKey]bool{}
	checkJob := func(k JobKey) error {
		switch {
		case seen[k]:
			return fmt.Errorf("apply job %q: the job is listed more than once: %w", truncate(k.ID, maxNameBytes),
				ErrInvalid)
		case c.Stack != "" && k.Namespace != c.Namespace:
			return fmt.Errorf("apply stack %q: the stack is in namespace %q, but job %q is in %q; a stack cannot "+
				"span namespaces: %w", c.Stack, truncate(c.Namespace, maxNameBytes),
				truncate(k.ID, maxNameBytes), truncate(k.Namespace, maxNameBytes), ErrInvalid)
		}
		seen[k] = true
		return nil
	}
	for _, a := range c.Jobs {
		if a.Job == nil {
			return fmt.Errorf("register job: job is missing: %w", ErrInvalid)
		}
		if err := checkJob(JobKey{a.Job.Namespace, a.Job.ID}); err != nil {
			return err
		}
	}
	for _, s := range c.Stops {
		if err := checkJob(JobKey{s.Namespace, s.ID}); err != nil {
			return err
		}
	}
	return nil
}

func (c ApplyJobs) apply(t *tx) (any, error) {
	if err := c.admissible(); err != nil {
		return nil, err
	}
	if err := c.checkIndexes(t.next); err != nil {
		return nil, err
	}
	if err := c.Origins.verify(t.next, c.Jobs); err != nil {
		return nil, err
	}
	for _, v := range c.Variables {
		if _, err := v.apply(t); err != nil {
			return nil, err
		}
	}
	if err := t.replaceJobs(c.Stack, c.Jobs, c.Stops); err != nil {
		return nil, err
	}
	if err := c.Origins.closePruned(t); err != nil {
		return nil, err
	}
	if c.Stack != "" {
		if err := t.versionStack(c.Namespace, c.Stack, truncate(c.Reason, maxTextBytes), c.commit(t.next)); err != nil {
			return nil, err
		}
	}
	if c.Source != nil {
		if err := t.recordRun(c.Namespace, c.Stack, c.Source); err != nil {
			return nil, err
		}
	}
	return Done{Index: t.index}, nil
}

// replaceJobs registers some jobs and stops others. From level 5 on the stops come first, so that the registered jobs
// can take over their routes and ports.
func (t *tx) replaceJobs(stack string, jobs []AppliedJob, stops []JobAt) error {
	if t.next.meta.Level < 5 {
		if err := t.registerAll(stack, jobs); err != nil {
			return err
		}
		return t.stopAll(stops)
	}

	pruned := t.next.indexPruned(stops)
	replaced := make([][]string, len(jobs))
	for i, a := range jobs {
		replaced[i] = t.next.replacedJobs(a.Job, pruned)
	}
	renames := t.next.findRenames(jobs, stops)
	running := map[JobKey]bool{}
	for _, at := range stops {
		j := t.next.Job(at.Namespace, at.ID)
		running[JobKey{at.Namespace, at.ID}] = j != nil && j.InService()
	}

	if err := t.stopAll(stops); err != nil {
		return err
	}
	if err := t.registerAll(stack, jobs); err != nil {
		return err
	}

	for _, r := range renames {
		t.recordRename(r, jobs)
		for _, i := range r.successors {
			replaced[i] = append(replaced[i], r.old.ID)
		}
	}
	for i, a := range jobs {
		t.recordReplaced(a.Job, replaced[i])
	}
	t.holdPruned(stack, jobs, stops, running)
	return nil
}

func (t *tx) stopAll(stops []JobAt) error {
	for _, s := range stops {
		if _, err := (StopJob{Namespace: s.Namespace, JobID: s.ID}).stop(t); err != nil {
			return err
		}
	}
	return nil
}

// registerAll registers jobs as members of a stack, or of none if stack is "".
func (t *tx) registerAll(stack string, jobs []AppliedJob) error {
	t.incoming, t.acyclic = map[JobKey]*Job{}, map[groupRef]bool{}
	t.routes = map[string]int{}
	for _, a := range jobs {
		t.incoming[JobKey{a.Job.Namespace, a.Job.ID}] = a.Job
		jobRows(t.next).byLabel.add(rowKey(a.Job.Namespace, a.Job.ID), a.Job.labels())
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
		return fmt.Errorf("register job %q: the job belongs to stack %q; rename it, or stop it first: %w",
			old.ID, old.Stack, ErrConflict)
	}
	if _, err := (RegisterJob{Job: spec, Submission: a.Submission, Release: a.Release}).apply(t); err != nil {
		return err
	}
	t.updateOrigin(spec)
	t.updateDeclaredCounts(spec)
	t.joinStack(spec.Namespace, spec.ID, stack)
	return nil
}

// maxListedChanges limits the number of changes that an error lists.
const maxListedChanges = 10

// checkIndexes returns an error that lists what has changed since the caller read the jobs and the stack.
func (c ApplyJobs) checkIndexes(s *Snapshot) error {
	var changes []string
	if c.Stack != "" && !s.Stack(c.Namespace, c.Stack).isCurrentAt(c.StackModifyIndex) {
		changes = append(changes, fmt.Sprintf("stack %q was updated", c.Stack))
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
	if more := len(changes) - maxListedChanges; more > 0 {
		changes = append(changes[:maxListedChanges], fmt.Sprintf("%d more changes", more))
	}
	return fmt.Errorf("nothing was applied because of concurrent changes: %s: %w", strings.Join(changes, ", "),
		ErrIndexMismatch)
}

// changeSince describes how a job has changed since the JobModifyIndex seen, which is 0 if the job did not exist. It
// returns "" if the job is unchanged.
func (s *Snapshot) changeSince(k JobKey, seen uint64) string {
	j := s.Job(k.Namespace, k.ID)
	name := truncate(k.ID, maxNameBytes)
	switch {
	case j == nil && seen == 0, j != nil && (j.JobModifyIndex == seen || s.onlyRenewedSince(j, seen)):
		return ""
	case j == nil:
		return fmt.Sprintf("job %q was deleted", name)
	case seen == 0:
		return fmt.Sprintf("job %q was created", name)
	case j.Stop:
		return fmt.Sprintf("job %q was stopped", name)
	}
	return fmt.Sprintf("job %q was changed (now at version %d)", name, j.Version)
}

// RevertStack atomically reverts all jobs of a stack to an earlier stack version, and stops the jobs that were not part
// of that version. See Snapshot.RevertSkips for the exception. From level 3 on.
type RevertStack struct {
	RequestID string
	Namespace string
	Name      string
	Version   uint64
	Time      int64
	// NoHostVolumes lists the sources that get VolumeRequest.NoHostVolume, by job ID. From level 6 on.
	// It is a pointer so that the command stays comparable.
	NoHostVolumes *map[string][]string `json:",omitempty"`
	// Restore is like RegisterJob.Restore. From level 7 on.
	Restore *SnapshotRestore `json:",omitempty"`
}

func (c RevertStack) info() commandInfo {
	level := max(feature.Stacks, needs(feature.NoHostVolume, c.NoHostVolumes != nil),
		needs(feature.UpdateSnapshots, c.Restore != nil))
	return commandInfo{
		kind: "RevertStack", level: level, at: c.Time, request: c.RequestID,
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
	target := k.Version(c.Version)
	if target == nil {
		return nil, fmt.Errorf("revert stack %q: version %d: %w", name, c.Version, ErrNotFound)
	}
	// The reasons are stored with the new versions, so their wording must not change.
	reason := fmt.Sprintf("stack reverted to version %d", c.Version)
	wanted := map[string]bool{}
	var jobs []AppliedJob
	for _, member := range target.Jobs {
		wanted[member.ID] = true
		v := t.next.JobVersion(c.Namespace, member.ID, member.Version)
		if v == nil {
			return nil, fmt.Errorf("revert stack %q: version %d of job %q: %w", name, member.Version, member.ID,
				ErrNotFound)
		}
		if t.next.RevertSkips(v) {
			continue
		}

		spec := *v
		t.next.KeepPods(&spec)
		spec.DropHooks()
		spec.Reason = reason
		current := t.next.Job(c.Namespace, member.ID)
		spec.InheritCount(current)
		spec.DenyHostVolumes(current.DeniedHostVolumes())
		if c.NoHostVolumes != nil {
			spec.DenyHostVolumes((*c.NoHostVolumes)[member.ID])
		}
		jobs = append(jobs, AppliedJob{Job: &spec, Submission: t.next.Submission(c.Namespace, member.ID,
			member.Version)})
	}
	var stops []JobAt
	var removed []*Job
	for j := range t.next.JobsOfStack(c.Namespace, c.Name) {
		if (!j.Stop || j.PruneWaits()) && !wanted[j.ID] && j.ScheduleOf == "" {
			stops, removed = append(stops, JobAt{Namespace: j.Namespace, ID: j.ID}), append(removed, j)
		}
	}
	if err := t.replaceJobs(c.Name, jobs, stops); err != nil {
		return nil, fmt.Errorf("revert stack %q: %w", name, err)
	}
	if err := t.startSnapshotRestore(c.Restore, reason); err != nil {
		return nil, fmt.Errorf("revert stack %q: %w", name, err)
	}
	err := t.versionStack(c.Namespace, c.Name, fmt.Sprintf("reverted to version %d", c.Version), target.Commit)
	if err != nil {
		return nil, err
	}
	if c.Restore != nil {
		t.postponeStops(removed)
	}
	t.pauseReverted(c.Namespace, c.Name)
	return Done{Index: t.index}, nil
}

package apiserver

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
)

// maxOriginAttempts limits how often an apply is checked again because others changed related jobs.
const maxOriginAttempts = 32

// onlyJobFiles starts the warning that replaces a refusal in a plan or apply without Manifests. Those are the same for
// manifests as for job files.
const onlyJobFiles = "this is accepted from job files, but an apply of manifests will be refused because "

// attachOrigin gives a job the counts that it keeps, and its origin if it comes from the request's manifests.
func (req *applyEnvelope) attachOrigin(snap *state.Snapshot, job *state.Job) error {
	stored := snap.Job(job.Namespace, job.ID)
	if req.Manifests != nil {
		req.Manifests.Attach(job)
	}

	job.InheritCount(stored)
	if job.Origin == nil && job.DeclaredCounts == nil {
		return nil
	}

	reset := wording.InlineCommand("job scale", job.Namespace, job.ID, "GROUP", "auto")
	hint := "return to the file's count with " + reset
	if job.Origin != nil && job.Origin.KeepCount {
		hint = "set replicas"
	}
	if err := job.ValidateScaled(stored); err != nil {
		return api.NewError(api.CodeInvalid, hint, "job %q cannot keep its count: %s", job.ID, err)
	}
	return nil
}

// keptCounts describes the groups of a release that keep a count that a user has set.
func keptCounts(job *state.Job) (warnings []string) {
	if job.Origin != nil && job.Origin.KeepCount { // its manifest has no count to return to
		return nil
	}

	for _, g := range job.TaskGroups {
		if declared := job.DeclaredCount(&g); declared != g.Count {
			warnings = append(warnings, fmt.Sprintf("group %q of job %q stays scaled to %d; to return to the file's "+
				"count of %d, run %s", g.Name, job.ID, g.Count, declared,
				wording.InlineCommand("job scale", job.Namespace, job.ID, g.Name, "auto")))
		}
	}
	return warnings
}

// complete gives a parsed job its pins and what it keeps of the stored job. It refuses to repeat a Kubernetes Job.
func (req *applyEnvelope) complete(snap *state.Snapshot, job *state.Job, text *state.Submission) (jobNotes, error) {
	pins, err := pinImages(snap, job, req.Pin)
	if err != nil {
		return jobNotes{}, err
	}

	notes, stored := jobNotes{pins: pins}, snap.Job(job.Namespace, job.ID)
	isManifest := req.Manifests != nil && req.Manifests.Origins[origin.Key(job.Namespace, job.ID)] != nil
	isUndescribed := req.Manifests == nil && origin.IsConversion(job, text, stored)
	if isUndescribed {
		req.undescribed = append(req.undescribed, job)
		notes.warnings = origin.Complete(job, stored)
	}
	notes.warnings = slices.Concat(notes.warnings, keptCounts(job), apply.KeepPods(snap, job))

	refusal := apply.CheckRepeat(snap, job, text, isManifest)
	if refusal != nil || !isUndescribed {
		return notes, refusalError(refusal)
	}

	refusal = apply.CheckRepeat(snap, job, text, true)
	if refusal == nil || req.isCheck {
		return notes, refusalError(refusal)
	}

	notes.warnings = append(notes.warnings, onlyJobFiles+refusal.Problem())
	return notes, nil
}

// refusalError returns nil if r is nil.
func refusalError(r *origin.Refusal) error {
	if r == nil {
		return nil
	}
	return withCause(r.Cause, api.NewError(api.CodeConflict, r.Remedy(), "nothing was applied because %s", r.Problem()))
}

// checkRemovals checks one of the request's jobs, which has all that it keeps of its stored version.
func (req *applyEnvelope) checkRemovals(snap *state.Snapshot, i int) (warnings []string, err error) {
	v := req.versions[i]
	v.Allow.Removals = v.Allow.Removals || (req.Manifests != nil && req.Manifests.Prune)
	return v.CheckRemovals(snap)
}

// checkConversions is the part of checkApply that refuses manifests. positions holds each job's index in req.Jobs.
func (c *call) checkConversions(snap *state.Snapshot, req *applyEnvelope, jobs []*state.Job, positions []int) error {
	req.isCheck = true
	for i, job := range jobs {
		text := req.Jobs[positions[i]].Submission
		if req.Manifests != nil || text == nil || !origin.IsConversion(job, text, nil) {
			continue
		}
		if _, err := req.complete(snap, job, text); err != nil {
			return err
		}
	}

	_, _, err := c.checkOrigins(snap, req, jobs)
	return err
}

// checkOrigins compares the request's manifests with the jobs in the namespaces where the caller may submit jobs.
func (c *call) checkOrigins(
	snap *state.Snapshot, req *applyEnvelope, jobs []*state.Job,
) (check *state.OriginCheck, warnings map[*state.Job][]string, err error) {
	if req.Manifests == nil && req.undescribed == nil {
		return nil, nil, nil
	}

	visible := filtered(snap.Jobs(), func(j *state.Job) bool { return c.canSee(j.Namespace) })
	compare, change := origin.CheckUndescribed, origin.Apply{
		Jobs: req.undescribed, Stops: req.Stops, Stack: req.Stack, Stored: slices.Collect(visible),
		Finished: func(j *state.Job) bool { return snap.JobFinished(j) != 0 },
	}
	if req.Manifests != nil {
		compare, change.Manifests, change.Jobs = origin.Check, *req.Manifests, jobs
	}

	if len(jobs) > 0 { // a dry run does not set req.Namespace
		if k := snap.Stack(jobs[0].Namespace, req.Stack); k != nil {
			change.History = k.Versions
		}
	}

	result, refusal := compare(change)
	if refusal != nil {
		if req.Manifests != nil || req.isCheck {
			return nil, nil, refusalError(refusal)
		}
		result.Warnings = map[*state.Job][]string{req.undescribed[0]: {onlyJobFiles + refusal.Problem()}}
	}

	return &state.OriginCheck{Index: snap.Index(), Close: result.Close}, result.Warnings, nil
}

func jobsOf(cmd state.ApplyJobs) (jobs []*state.Job) {
	for _, a := range cmd.Jobs {
		jobs = append(jobs, a.Job)
	}
	return jobs
}

// commitApply commits a command. If other jobs have changed since its manifests were checked, it checks them again.
func (c *call) commitApply(req *applyEnvelope, cmd state.ApplyJobs) error {
	for try := 1; ; try++ {
		_, err := c.commit(cmd)
		if !errors.Is(err, state.ErrIndexMismatch) || cmd.Origins == nil || try == maxOriginAttempts {
			return err
		}

		snap := c.s.b.State.Snapshot()
		if cmd.Origins, _, err = c.checkOrigins(snap, req, jobsOf(cmd)); err != nil {
			return err
		}
		if _, err := tryCommand(snap, cmd); err != nil {
			return err
		}
	}
}

// checkRestart refuses to start a stopped job as spec if that has outdated copies of Kubernetes objects. It
// ignores the jobs of the stack that is being reverted, if any. Either job may be nil.
func checkRestart(snap *state.Snapshot, stored, spec *state.Job, reverted string) error {
	if spec == nil || stored != nil && !stored.Stop {
		return nil
	}

	isLater := func(j *state.Job) bool {
		stays := reverted == "" || j.Stack != reverted
		return stays && snap.OriginIndex(j) >= cmp.Or(stored, spec).JobModifyIndex
	}
	refusal := origin.CheckStart(spec, slices.Collect(filtered(snap.JobsByPrefix(spec.Namespace, ""), isLater)))
	if refusal == nil {
		return nil
	}
	return api.NewError(api.CodeConflict, refusal.Remedy(), "job %q was not started because %s", spec.ID,
		refusal.Problem())
}

// stackRevertWarnings says what reverting a job of a stack to spec may open. Either job may be nil.
func stackRevertWarnings(snap *state.Snapshot, stored, spec *state.Job) []string {
	if checkRestart(snap, stored, spec, "") == nil {
		return origin.RevertWarnings(spec, stored)
	}
	return []string{fmt.Sprintf("job %q starts with its earlier Services, routes and policies, which may admit more "+
		"clients", spec.ID)}
}

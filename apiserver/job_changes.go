package apiserver

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/volumes/imagevolume"
)

// maxUpdateAttempts limits how often an update of a stored job is attempted when it conflicts with concurrent updates.
const maxUpdateAttempts = 4

// updateJob applies edit to the stored job and registers the result. The command carries the index of the job that was
// read, so a concurrent update is never overwritten. scale is the request if only counts change.
func (c *call) updateJob(
	scale *api.ScaleRequest, edit func(snap *state.Snapshot, old *state.Job) (*state.Job, error),
) (*api.JobRegisterResponse, error) {
	for try := 1; ; try++ {
		snap := c.s.b.State.Snapshot()
		if first, duplicate := snap.Registered(c.requestID); duplicate {
			return c.registerResponse(first), nil
		}
		old, err := c.job(snap)
		if err != nil {
			return nil, err
		}

		job, err := edit(snap, old)
		if err == nil && scale == nil && len(imagevolume.Candidates(snap, job)) > 0 {
			_, err = c.describeJob(job)
		}
		if err != nil {
			return nil, err
		}
		cmd, err := c.updateCommand(snap, old, job, scale)
		if err != nil {
			return nil, err
		}

		cmd.PausesSource = c.rt.Name == "job.revert" && snap.PausedByRevert(old.Namespace, old.Stack) != nil

		res, err := propose[state.RegisterJobResult](c, cmd)
		if errors.Is(err, state.ErrIndexMismatch) && try < maxUpdateAttempts {
			continue
		}
		if err != nil {
			return nil, err
		}
		return c.registerResponse(res), nil
	}
}

// updateCommand checks an edited job, and returns the command that registers it in place of old.
func (c *call) updateCommand(snap *state.Snapshot, old, job *state.Job,
	scale *api.ScaleRequest) (cmd state.RegisterJob, err error) {
	err = errs.First(c.checkMounts(job), checkRestart(snap, old, job, ""))
	if err == nil && scale == nil { // scaling requires only scale-job
		err = c.checkCSI(job)
	}
	if err == nil && (scale == nil || !scalesDown(old, job)) {
		err = c.confineVolumes(snap, job)
	}
	if err != nil {
		return cmd, err
	}

	var scaled *state.Job
	if scale != nil {
		scaled = old
	}
	if err := job.ValidateScaled(scaled); err != nil {
		return cmd, api.NewError(api.CodeInvalid, "", "%s", err)
	}

	cmd = state.RegisterJob{
		RequestID: c.requestID, Job: job, EnforceIndex: true, JobModifyIndex: old.JobModifyIndex, Time: c.s.b.Now(),
		Scales: scale != nil, Submission: snap.Submission(job.Namespace, job.ID, job.Version),
	}
	if scale != nil {
		cmd.ScaleMessage = scale.Message
	}
	return cmd, nil
}

func (c *call) registerResponse(res state.RegisterJobResult) *api.JobRegisterResponse {
	out := &api.JobRegisterResponse{
		Namespace: res.Namespace, ID: res.JobID, Version: res.Version, JobModifyIndex: res.JobModifyIndex,
		Changed: res.Changed,
		Index:   c.index, RequestID: c.requestID,
	}
	snap := c.s.b.State.Snapshot()
	if j := snap.Job(res.Namespace, res.JobID); j != nil {
		out.FinishedAt = snap.Date(snap.JobFinished(j))
		out.NextRuns = nextRuns(j, c.s.date())
		out.Periodic = j.Periodic != nil
		out.ParameterizedJob = j.ParameterizedJob != nil
		if res.Changed && j.Version == res.Version {
			out.Reason = j.Reason
		}

		k := snap.Stack(j.Namespace, j.Stack)
		if k != nil && j.Version == res.Version && k.Versions[0].Has(snap.StackMember(j)) {
			out.Stack, out.StackVersion = k.Name, k.Versions[0].Version
		}
	}
	return out
}

// register stores a job. PreserveCounts and PreserveResources keep the stored counts and resources, even if they change
// concurrently.
func (c *call) register(job *state.Job, req *registerEnvelope) (state.RegisterJobResult, error) {
	for try := 1; ; try++ {
		cmd := state.RegisterJob{
			RequestID: c.requestID, Job: job, EnforceIndex: req.EnforceIndex, JobModifyIndex: req.JobModifyIndex,
			Time: c.s.b.Now(), Submission: req.Submission, Release: req.Release, Stopped: req.Stopped,
		}
		if req.PreserveCounts || req.PreserveResources {
			snap := c.s.b.State.Snapshot()
			if first, duplicate := snap.Registered(c.requestID); duplicate {
				return first, nil
			}
			old := snap.Job(job.Namespace, job.ID)
			if old != nil {
				preserveSettings(old, job, req)
			}
			if err := c.confineVolumes(snap, job); err != nil {
				return state.RegisterJobResult{}, err
			}
			if !req.EnforceIndex {
				cmd.EnforceIndex, cmd.JobModifyIndex = true, 0
				if old != nil {
					cmd.JobModifyIndex = old.JobModifyIndex
				}
			}
		}
		res, err := propose[state.RegisterJobResult](c, cmd)
		if err != nil && errors.Is(err, state.ErrIndexMismatch) && !req.EnforceIndex && try < maxUpdateAttempts {
			continue
		}
		return res, err
	}
}

// specOf returns a copy of a job without the fields that the cluster sets, so that it can be registered again.
func specOf(old *state.Job) *state.Job {
	j := *old
	j.ClearClusterFields()
	j.Version, j.CreateIndex = old.Version, old.CreateIndex // identify the source version, for ResolveNetworks
	j.Origin, j.DeclaredCounts = old.Origin, old.DeclaredCounts
	return &j
}

func startJob(c *call) (*api.JobRegisterResponse, error) {
	p := parser{values: c.query}
	force := p.flag("force")
	if p.err != nil {
		return nil, p.err
	}
	snap := c.s.b.State.Snapshot()
	if old := snap.Job(c.opts.namespace, c.id()); force && old != nil && snap.JobFinished(old) != 0 {
		if err := errs.First(c.checkMounts(old), c.checkCSI(old), checkRerun(snap, old)); err != nil {
			return nil, err
		}
		res, err := propose[state.RegisterJobResult](c, state.RunAgain{
			RequestID: c.requestID, Namespace: old.Namespace, JobID: old.ID, JobModifyIndex: old.JobModifyIndex,
			Time: c.s.b.Now(),
		})
		if err != nil {
			return nil, err
		}
		return c.registerResponse(res), nil
	}

	var warnings []string
	out, err := c.updateJob(nil, func(snap *state.Snapshot, old *state.Job) (*state.Job, error) {
		if j, warning := apply.SpecToStart(snap, old); j != nil {
			kept, err := keepImageVolumes(snap, j, nil)
			warnings = slices.Concat([]string{warning}, kept, snap.DuplicateMounts(j), apply.KeepPods(snap, j))
			return j, err
		}

		warnings = snap.DuplicateMounts(old)
		if len(warnings) > 0 && old.NeverStarted() && !force { // an imported job expects its data
			return nil, api.NewError(api.CodeConflict, "to start it on the created volume, add --force",
				"job %s may start without its data: %s", old.ID, warnings[0])
		}
		return specOf(old), nil
	})
	if err != nil {
		return nil, err
	}
	out.Warnings = warnings
	return out, nil
}

// checkRerun is like checkRestart for a finished job, which applies that lack it have ignored.
func checkRerun(snap *state.Snapshot, j *state.Job) error {
	isLater := func(other *state.Job) bool { return snap.OriginIndex(other) > snap.OriginIndex(j) }
	refusal := origin.CheckStart(j, slices.Collect(filtered(snap.JobsByPrefix(j.Namespace, ""), isLater)))
	if refusal == nil {
		return nil
	}
	return api.NewError(api.CodeConflict, "first apply its manifest together with the current objects",
		"job %q was not run again because %s", j.ID, refusal.Problem())
}

func revertJob(c *call, req *api.RevertRequest) (*api.JobRegisterResponse, error) {
	if req.JobID != "" && req.JobID != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "job %q in the path does not match %q in the request body",
			c.id(), req.JobID)
	}

	var warnings []string
	out, err := c.updateJob(nil, func(snap *state.Snapshot, old *state.Job) (*state.Job, error) {
		if prior := req.EnforcePriorVersion; prior != nil && *prior != old.Version {
			return nil, api.NewError(api.CodeConflict, "see "+jobCommand("history", old),
				"job %s is at version %d, not %d", old.ID, old.Version, *prior)
		}

		j, notes, err := revertedSpec(snap, old, req.JobVersion)
		if err != nil {
			return nil, err
		}
		warnings = append(notes, sourceNotices(snap, old.Namespace, old.Stack)...)
		target := state.StackJob{ID: old.ID, Version: req.JobVersion}
		return j, apply.CheckRevertHasEffect(snap, old.Namespace, target)
	})
	if err != nil {
		return nil, err
	}

	out.Warnings = warnings
	return out, nil
}

// revertedSpec returns the specification that reverts a job to a version.
func revertedSpec(snap *state.Snapshot, old *state.Job, to uint64) (_ *state.Job, warnings []string, err error) {
	if to == old.Version {
		return nil, nil, api.NewError(api.CodeConflict, "choose an older version: see "+jobCommand("history", old),
			"version %d is already the current version of job %s", old.Version, old.ID)
	}
	version := snap.JobVersion(old.Namespace, old.ID, to)
	if version == nil {
		return nil, nil, api.NewError(api.CodeNotFound, "list the stored versions with "+jobCommand("history", old),
			"version %d of job %s not found", to, old.ID)
	}

	version = specOf(version)
	version.DenyHostVolumes(old.DeniedHostVolumes())
	j := specOf(version)
	j.InheritCount(old)
	if j.SpecEqual(old) { // only the count differs, so that is what the user reverts
		j = specOf(version)
	}
	j.DropHooks()
	j.Reason = fmt.Sprintf("reverted to version %d", version.Version)
	if warnings, err = keepImageVolumes(snap, j, nil); err != nil {
		return nil, nil, err
	}
	return j, slices.Concat(warnings, apply.StopFirst(snap, j), apply.KeepPods(snap, j),
		origin.RevertWarnings(j, old)), nil
}

// preserveSettings copies the counts and resources that req preserves from old to job.
func preserveSettings(old, job *state.Job, req *registerEnvelope) {
	for i := range job.TaskGroups {
		g := &job.TaskGroups[i]
		oldGroup := old.Group(g.Name)
		if oldGroup == nil {
			continue
		}
		if req.PreserveCounts {
			g.Count = old.PreservedCount(g)
		}
		if !req.PreserveResources {
			continue
		}
		for k := range g.Tasks {
			t := &g.Tasks[k]
			if j := slices.IndexFunc(oldGroup.Tasks, func(o state.Task) bool { return o.Name == t.Name }); j >= 0 {
				devices := t.Resources.Devices
				t.Resources = oldGroup.Tasks[j].Resources
				t.Resources.Devices = devices
			}
		}
	}
}

// jobCommand returns a command to suggest for a job, in backquotes.
func jobCommand(verb string, j *state.Job) string {
	return wording.InlineCommand("job "+verb, j.Namespace, j.ID)
}

func versionTagHandlers() handlers {
	return handlers{
		"job.tag":   withBody(tagVersion),
		"job.untag": respond(untagVersion),
	}
}

func tagVersion(c *call, req *api.TagRequest) (*api.WriteResponse, error) {
	tag := c.query.Get("tag")
	if problem := state.CheckVersionTag(tag); problem != "" {
		return nil, api.NewError(api.CodeInvalid, "choose a name such as stable", "%s", problem)
	}
	j, err := c.job(c.s.b.State.Snapshot())
	if err != nil {
		return nil, err
	}
	cmd := state.TagVersion{
		RequestID: c.requestID, Namespace: j.Namespace, JobID: j.ID, JobVersion: j.Version, Name: tag,
		Description: req.Description, Time: c.s.b.Now(),
	}
	if req.Version != nil && (*req.Version != 0 || !req.Latest) {
		cmd.JobVersion = *req.Version
	}
	return c.commit(cmd)
}

func untagVersion(c *call) (*api.WriteResponse, error) {
	return c.commit(state.UntagVersion{
		RequestID: c.requestID, Namespace: c.opts.namespace, JobID: c.id(), Name: c.query.Get("tag"), Time: c.s.b.Now(),
	})
}

// diffBase returns the version selected by ?diff_version or ?diff_tag, or nil to compare each version with its
// predecessor.
func (c *call) diffBase(versions []*state.Job) (*state.Job, error) {
	tag := c.query.Get("diff_tag")
	number := c.query.Get("diff_version")
	if tag == "" && number == "" {
		return nil, nil
	}
	n, err := strconv.ParseUint(number, 10, 64)
	if number != "" && err != nil {
		return nil, api.NewError(api.CodeInvalid, "use diff_tag for a tag", "diff_version %q is not a number", number)
	}
	for _, v := range versions {
		if number != "" && v.Version == n || tag != "" && v.VersionTag != nil && v.VersionTag.Name == tag {
			return v, nil
		}
	}
	return nil, api.NewError(api.CodeNotFound, "list the stored versions with "+c.command("job history", c.id()),
		"job %s has no version %s", c.id(), tag+number)
}

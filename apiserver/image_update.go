package apiserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images"
	"github.com/drover-io/drover/images/pinning"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

// jobToUpdate returns a job that the caller may update to newer images, and its tasks with a followed tag.
func (c *call) jobToUpdate(snap *state.Snapshot, id string) (*state.Job, []images.Use, error) {
	job := snap.Job(c.opts.namespace, id)
	if job == nil {
		return nil, nil, errJobNotFound(c.opts.namespace, id)
	}
	if err := errs.First(c.checkControl(snap, job), c.checkMounts(job), c.checkCSI(job)); err != nil {
		return nil, nil, err
	}

	uses := images.Followed(snap, job)
	switch {
	case job.Stop:
		return nil, nil, api.NewError(api.CodeConflict, "start it with "+jobCommand("start", job),
			"job %q is stopped, and a new version would start it", id)
	case job.ScheduleOf != "":
		return nil, nil, api.NewError(api.CodeConflict, "run "+c.command("job update", job.ScheduleOf),
			"job %q gets its images from job %q", id, job.ScheduleOf)
	case !images.Updatable(job):
		return nil, nil, api.NewError(api.CodeConflict, "to run it with a newer image, submit it again",
			"job %q runs to completion, and an update would repeat its work", id)
	case len(uses) == 0:
		return nil, nil, api.NewError(api.CodeConflict, "deploy the job again with the image that it should run",
			"job %q has no tag to check: its images are imported, not pinned, named with a digest, or ignored", id)
	}
	return job, uses, nil
}

func planImageUpdate(c *call) (*api.JobPlanResponse, error) {
	snap := c.s.b.State.Snapshot()
	c.index = snap.Index()
	old, uses, err := c.jobToUpdate(snap, c.query.Get("job"))
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(c.ctx, pinTimeout-describeTimeout)
	defer cancel()
	out := &api.JobPlanResponse{}
	for _, r := range c.s.findNewer(ctx, c.resolver(ctx, snap, c.authVariables(snap, nil)), uses) {
		if r.Error != "" {
			out.Warnings = append(out.Warnings, fmt.Sprintf("image %s could not be checked: %s", r.Image, r.Error))
		} else if r.Newest != r.Digest && !r.SameBuild {
			out.Pins = append(out.Pins, pinOf(r.Use, r.Newest))
		}
	}
	slices.Sort(out.Warnings)
	out.Warnings = slices.Compact(out.Warnings)

	if len(out.Pins) == 0 && len(out.Warnings) > 0 {
		return nil, api.NewError(api.CodeConflict, "check the registry and the namespace's login, and try again",
			"job %q may not be up to date: %s", old.ID, strings.Join(out.Warnings, "; "))
	}
	if len(out.Pins) == 0 && old.Rollout.Failed() {
		return nil, api.NewError(api.CodeConflict, "see "+jobCommand("status", old)+"; to retry, deploy the job again",
			"job %q has no newer builds, and the deployment of its version %d has failed", old.ID, old.Version)
	}
	if len(out.Pins) == 0 {
		return out, nil
	}

	applied := c.s.imageUpdate(snap, old, out.Pins).Jobs[0]
	if _, err := c.describeJob(applied.Job); err != nil {
		return nil, err
	}
	if err := c.s.admitPlatforms(snap, state.RegisterJob{Job: applied.Job}); err != nil {
		return nil, err
	}

	view := c.s.b.Decider.Plan(snap, applied.Job, c.s.b.Now())
	if view == nil {
		return nil, fmt.Errorf("plan job %s: the scheduler returned no plan", old.ID)
	}
	c.redactPlan(view)
	out.PlanView, out.Warnings = *view, append(out.Warnings, c.caveats(snap, applied.Job)...)
	c.describePlan(snap, out, applied)
	return out, nil
}

func updateImages(c *call, req *api.JobUpdateRequest) (*api.JobRegisterResponse, error) {
	snap := c.s.b.State.Snapshot()
	old, uses, err := c.jobToUpdate(snap, req.JobID)
	if err != nil {
		return nil, err
	}

	replan := "run " + jobCommand("update", old) + " again"
	isForeign := func(p api.ImagePin) bool {
		matches := func(u images.Use) bool { return pinOf(u, p.Digest) == p }
		return !state.ValidDigest(p.Digest) || !slices.ContainsFunc(uses, matches)
	}
	if len(req.Pins) == 0 || len(req.Pins) > len(uses) || slices.ContainsFunc(req.Pins, isForeign) {
		return nil, api.NewError(api.CodeConflict, replan, "Pins does not match the images of job %q", old.ID)
	}

	cmd := c.s.imageUpdate(snap, old, req.Pins)
	cmd.RequestID, cmd.Jobs[0].JobModifyIndex = c.requestID, req.JobModifyIndex
	if _, err := c.describeJob(cmd.Jobs[0].Job); err != nil {
		return nil, err
	}
	if _, err = c.commit(cmd); errors.Is(err, state.ErrIndexMismatch) {
		return nil, api.NewError(api.CodeConflict, replan, "%s", trimErrorKind(err))
	} else if err != nil {
		return nil, err
	}
	return &c.applyResponse([]state.JobKey{{Namespace: old.Namespace, ID: old.ID}}).Jobs[0], nil
}

func pinOf(u images.Use, digest string) api.ImagePin {
	return api.ImagePin{TaskGroup: u.Group.Name, Task: u.Task.Name, Image: u.Image, Digest: digest}
}

// imageUpdate returns the command that gives a stored job new digests, as a version of its stack. It changes nothing
// else, so that applying the job's file again restarts nothing.
func (s *Server) imageUpdate(snap *state.Snapshot, old *state.Job, pins []api.ImagePin) state.ApplyJobs {
	job := specOf(old)
	pinning.SetDigests(job, pins)
	job.Reason = newestReason(pins)

	cmd := s.nextVersion(snap, old, job, snap.Submission(old.Namespace, old.ID, old.Version))
	if cmd.Stack != "" {
		cmd.Reason = fmt.Sprintf("job %q %s", old.ID, job.Reason)
	}
	return cmd
}

// nextVersion returns the command that replaces a stored job with an edited copy, as a version of its stack.
func (s *Server) nextVersion(snap *state.Snapshot, old, job *state.Job, source *state.Submission) state.ApplyJobs {
	// The deployment would wait forever for a hook that has been deleted since it completed.
	isGone := func(d state.Dependency) bool { return d.IsHook(job) && snap.Job(job.Namespace, d.Job) == nil }
	job.DependsOn = slices.DeleteFunc(slices.Clone(job.DependsOn), isGone)

	cmd := state.ApplyJobs{
		Jobs:      []state.AppliedJob{{Job: job, JobModifyIndex: old.JobModifyIndex, Submission: source}},
		Namespace: old.Namespace, Time: s.b.Now(),
	}
	if stack := snap.Stack(old.Namespace, old.Stack); stack != nil {
		cmd.Stack, cmd.StackModifyIndex = stack.Name, stack.ModifyIndex
	}
	return cmd
}

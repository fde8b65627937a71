package apiserver

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

// stackRevert is a revert of a stack that has passed the checks of its jobs.
type stackRevert struct {
	cmd      state.RevertStack
	members  []state.StackJob
	warnings []string
}

func revertStack(c *call, req *api.StackRevertRequest) (*api.ApplyResponse, error) {
	snap := c.s.b.State.Snapshot()
	r, err := c.planStackRevert(snap, req)
	if err != nil {
		return nil, err
	}

	stopsNone := len(stacksource.CurrentJobs(snap, snap.Stack(r.cmd.Namespace, r.cmd.Name))) <= len(r.members)
	if err := apply.CheckRevertHasEffect(snap, r.cmd.Namespace, r.members...); err != nil && stopsNone {
		return nil, err
	}
	if _, err := c.commit(r.cmd); err != nil {
		return nil, err
	}
	return c.stackRevertResponse(r), nil
}

func (c *call) planStackRevert(snap *state.Snapshot, req *api.StackRevertRequest) (r stackRevert, err error) {
	k := snap.Stack(c.opts.namespace, c.id())
	if k == nil {
		return r, errStackNotFound(c.opts.namespace, c.id())
	}
	version := k.Version(req.Version)
	if version == nil {
		return r, api.NewError(api.CodeNotFound, "see "+c.command("stack status", k.Name),
			"version %d of stack %s not found", req.Version, k.Name)
	}

	if r.members, r.warnings, err = apply.SplitRevert(snap, k.Namespace, version.Jobs, req.SkipJobs); err != nil {
		return r, err
	}
	for _, j := range r.members {
		job, stored := snap.JobVersion(k.Namespace, j.ID, j.Version), snap.Job(k.Namespace, j.ID)
		if err := errs.First(c.checkMounts(job), c.checkCSI(job), checkRestart(snap, stored, job, k.Name)); err != nil {
			return r, err
		}
		r.warnings = append(r.warnings, stackRevertWarnings(snap, stored, job)...)
	}

	r.warnings = append(r.warnings, sourceNotices(snap, k.Namespace, k.Name)...)

	r.cmd = state.RevertStack{
		RequestID: c.requestID, Namespace: k.Namespace, Name: k.Name, Version: req.Version, Time: c.s.b.Now(),
	}
	err = c.confineRevert(snap, &r.cmd)
	return r, err
}

// stackRevertResponse describes what the write at c.index did to the jobs of a stack.
func (c *call) stackRevertResponse(r stackRevert) *api.ApplyResponse {
	var jobs []state.JobKey
	for _, j := range r.members {
		jobs = append(jobs, state.JobKey{Namespace: r.cmd.Namespace, ID: j.ID})
	}

	out := c.applyResponse(jobs)
	out.Warnings = r.warnings
	for j := range c.s.b.State.Snapshot().JobsOfStack(r.cmd.Namespace, r.cmd.Name) {
		if j.Stop && j.JobModifyIndex == c.index {
			out.Stopped = append(out.Stopped, state.JobKey{Namespace: j.Namespace, ID: j.ID})
		}
	}
	return out
}

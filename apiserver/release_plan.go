package apiserver

import (
	"fmt"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/appview"
	"github.com/drover-io/drover/apply/git/stacksource"
	"github.com/drover-io/drover/apply/jobchange"
	"github.com/drover-io/drover/state"
)

// planRollback makes a revert in a private snapshot, and describes the result.
func planRollback(c *call) (*appview.RollbackPlan, error) {
	snap := c.s.b.State.Snapshot()
	c.index = snap.Index()
	h, err := c.releaseHistory(snap)
	if err != nil {
		return nil, err
	}
	p := parser{values: c.query}
	to := p.uint("to")
	if p.err != nil {
		return nil, p.err
	}

	cmd, warnings, err := c.rollbackCommand(h, to)
	if err != nil {
		return nil, err
	}
	after, err := tryCommand(snap, cmd)
	if err != nil {
		return nil, err
	}

	var next []state.StackJob
	if h.stack != nil {
		next = stacksource.CurrentJobs(after, h.stack)
	} else {
		next = []state.StackJob{{ID: c.id(), Version: after.Job(h.namespace, c.id()).Version}}
	}

	target := h.versions[slices.IndexFunc(h.versions, func(v state.StackVersion) bool { return v.Version == to })]
	out := &appview.RollbackPlan{
		Basis: fmt.Sprint(h.versions[0].Version, h.current), HasSnapshots: h.hasSnapshots(target.Jobs),
		Version: h.versions[0].Version, Changes: h.changes(after, h.current, next), Warnings: warnings,
	}
	if v := h.release(target, nil).Verdict; v.Code == state.VerdictFailed {
		out.Warnings = append(out.Warnings, fmt.Sprintf("version %d failed when it was deployed: %s", to, v.Reason))
	}
	c.addRollbackSteps(out, h, after)
	return out, nil
}

// rollbackCommand returns the command that the revert's own route would commit, with its warnings.
func (c *call) rollbackCommand(h *releaseHistory, to uint64) (cmd state.Command, warnings []string, err error) {
	if h.stack != nil {
		r, err := c.planStackRevert(h.snap, &api.StackRevertRequest{Version: to, SkipJobs: true})
		return r.cmd, r.warnings, err
	}

	old := h.snap.Job(h.namespace, c.id())
	spec, warnings, err := revertedSpec(h.snap, old, to)
	if err == nil {
		cmd, err = c.updateCommand(h.snap, old, spec, nil)
	}
	return cmd, append(warnings, sourceNotices(h.snap, h.namespace, old.Stack)...), err
}

// addRollbackSteps adds how the scheduler would reach the jobs of after, and what it could not place.
func (c *call) addRollbackSteps(out *appview.RollbackPlan, h *releaseHistory, after *state.Snapshot) {
	var jobs []*state.Job
	var stops []state.JobAt
	for _, change := range out.Changes {
		old := h.snap.Job(h.namespace, change.Job)
		if change.Stops {
			stops = append(stops, state.JobAt{Namespace: h.namespace, ID: old.ID, JobModifyIndex: old.JobModifyIndex})
			continue
		}

		jobs = append(jobs, specOf(after.Job(h.namespace, change.Job)))
		if old != nil {
			out.NewerData = append(out.NewerData, jobchange.NewerData(old, change.Settings)...)
		}
	}
	if len(jobs) == 0 {
		return
	}

	views, err := c.s.b.Decider.PlanApply(h.snap, applyAll(h.snap, jobs, stops, c.s.b.Now()), c.s.b.Now())
	if err != nil {
		out.Warnings = append(out.Warnings, "it is unknown whether the version fits on the nodes: "+err.Error())
	}
	for i, view := range views {
		for _, g := range view.Groups {
			if g.Downtime {
				out.Unavailable = append(out.Unavailable, appview.ReleaseProcess{Job: jobs[i].ID, Group: g.TaskGroup})
			}
			if g.Rollout != "" {
				out.Steps = append(out.Steps, g.TaskGroup+": "+g.Rollout)
			} else if g.Replace > 0 {
				out.Steps = append(out.Steps, g.TaskGroup+": Replaces all replicas at the same time.")
			}
			if g.Unplaced > 0 {
				out.Warnings = append(out.Warnings, fmt.Sprintf("no node can run %d of the replicas of %s now",
					g.Unplaced, g.TaskGroup))
			}
		}
	}
}

package server

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/server/internal/fields"
	"github.com/drover-io/drover/internal/nearest"
	"github.com/drover-io/drover/state"
)

// maxUpdateAttempts limits how often an update of a stored job is attempted when it conflicts with concurrent updates.
const maxUpdateAttempts = 4

// updateJob applies edit to the stored job and registers the result. The command carries the index of the job that was
// read, so a concurrent update is never overwritten. scales specifies that only counts change.
func (c *call) updateJob(
	scales bool, edit func(snap *state.Snapshot, old *state.Job) (*state.Job, error),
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
		if err == nil {
			err = c.checkMounts(job)
		}
		if err != nil {
			return nil, err
		}
		if err := job.Validate(); err != nil {
			return nil, api.NewError(api.CodeInvalid, "", "%s", err)
		}
		res, err := propose[state.RegisterJobResult](c, state.RegisterJob{
			RequestID: c.requestID, Job: job, EnforceIndex: true, JobModifyIndex: old.JobModifyIndex, Time: c.s.b.Now(),
			Scales: scales, Submission: snap.Submission(job.Namespace, job.ID, job.Version),
		})
		if errors.Is(err, state.ErrIndexMismatch) && try < maxUpdateAttempts {
			continue
		}
		if err != nil {
			return nil, err
		}
		return c.registerResponse(res), nil
	}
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
		out.NextRuns = nextRuns(j)
		out.Periodic = j.Periodic != nil
		out.ParameterizedJob = j.ParameterizedJob != nil
		if res.Changed && j.Version == res.Version {
			out.Reason = j.Reason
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
			Time: c.s.b.Now(), Submission: req.Submission,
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
	return &j
}

func scaleJob(c *call, req *api.ScaleRequest) (*api.JobRegisterResponse, error) {
	if req.Count == nil {
		return nil, api.NewError(api.CodeInvalid, `send {"Count": 3, "Target": {"Group": "name"}}`,
			"Count is required")
	}
	for key, name := range req.Target {
		switch {
		case key == "Job" && name != c.id():
			return nil, api.NewError(api.CodeInvalid, "", "job %q in the path does not match Target.Job %q", c.id(),
				name)
		case key != "Job" && key != "Group":
			return nil, api.NewError(api.CodeInvalid, "specify the task group in Target.Group",
				"Target has no field %q", key)
		}
	}
	return c.updateJob(true, func(_ *state.Snapshot, old *state.Job) (*state.Job, error) {
		if want := req.JobModifyIndex; want != 0 && want != old.JobModifyIndex {
			return nil, api.NewError(api.CodeConflict, "read the job again and retry with the new index",
				"job %s is at index %d, not %d", old.ID, old.JobModifyIndex, want)
		}
		if old.Stop {
			return nil, api.NewError(api.CodeConflict, "start it first: "+jobCommand("start", old),
				"job %s is stopped", old.ID)
		}
		if state.OnEveryNode(old.Type) {
			return nil, api.NewError(api.CodeInvalid,
				"use constraints to select its nodes, or stop it: "+jobCommand("stop", old),
				"job %s is a %s job, which runs on every eligible node and has no count", old.ID, old.Type)
		}
		i, err := groupOf(old, req.Target["Group"])
		if err != nil {
			return nil, err
		}
		j := specOf(old)
		j.TaskGroups = slices.Clone(old.TaskGroups)
		j.TaskGroups[i].Count = *req.Count
		oldGroup := &old.TaskGroups[i]
		j.Reason = fmt.Sprintf("group %q scaled from %d to %d", oldGroup.Name, oldGroup.Count, *req.Count)
		return j, nil
	})
}

// groupOf returns the index of the named task group, or of the job's only group if name is "".
func groupOf(j *state.Job, name string) (int, error) {
	var names []string
	for i, g := range j.TaskGroups {
		if g.Name == name || name == "" && len(j.TaskGroups) == 1 {
			return i, nil
		}
		names = append(names, g.Name)
	}
	if name == "" {
		return 0, api.NewError(api.CodeInvalid, "specify one of them",
			"job %s has %d task groups: %s", j.ID, len(names), strings.Join(names, ", "))
	}
	return 0, api.NewError(api.CodeInvalid, fields.DidYouMean(nearest.Name(name, names)),
		"job %s has no task group %q; it has %s", j.ID, name, strings.Join(names, ", "))
}

func startJob(c *call) (*api.JobRegisterResponse, error) {
	p := parser{values: c.query}
	force := p.flag("force")
	if p.err != nil {
		return nil, p.err
	}
	snap := c.s.b.State.Snapshot()
	if old := snap.Job(c.opts.namespace, c.id()); force && old != nil && snap.JobFinished(old) != 0 {
		if err := c.checkMounts(old); err != nil {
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
	return c.updateJob(false, func(_ *state.Snapshot, old *state.Job) (*state.Job, error) { return specOf(old), nil })
}

func revertJob(c *call, req *api.RevertRequest) (*api.JobRegisterResponse, error) {
	if req.JobID != "" && req.JobID != c.id() {
		return nil, api.NewError(api.CodeInvalid, "", "job %q in the path does not match %q in the request body",
			c.id(), req.JobID)
	}
	return c.updateJob(false, func(snap *state.Snapshot, old *state.Job) (*state.Job, error) {
		if prior := req.EnforcePriorVersion; prior != nil && *prior != old.Version {
			return nil, api.NewError(api.CodeConflict, "see "+jobCommand("history", old),
				"job %s is at version %d, not %d", old.ID, old.Version, *prior)
		}
		if req.JobVersion == old.Version {
			return nil, api.NewError(api.CodeConflict, "choose an older version: see "+jobCommand("history", old),
				"version %d is already the current version of job %s", old.Version, old.ID)
		}
		version := snap.JobVersion(old.Namespace, old.ID, req.JobVersion)
		if version == nil {
			return nil, api.NewError(api.CodeNotFound, "list the stored versions with "+jobCommand("history", old),
				"version %d of job %s not found", req.JobVersion, old.ID)
		}
		j := specOf(version)
		j.Reason = fmt.Sprintf("reverted to version %d", version.Version)
		return j, nil
	})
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
			g.Count = oldGroup.Count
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
	if j.Namespace != api.DefaultNamespace {
		verb += " --namespace " + j.Namespace
	}
	return "`drover job " + verb + " " + j.ID + "`"
}

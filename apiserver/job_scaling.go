package apiserver

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apiserver/internal/listing"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state"
)

// scaleJob changes a count, and returns the warnings that the job did not have before.
func scaleJob(c *call, req *api.ScaleRequest) (*api.JobRegisterResponse, error) {
	warnings := func(snap *state.Snapshot) []string {
		if j, err := c.job(snap); err == nil {
			return c.s.b.Decider.Warnings(snap, j)
		}
		return nil
	}

	before := c.s.b.State.Snapshot()
	out, err := c.scale(req)
	if err != nil {
		return nil, err
	}
	known := warnings(before)
	for _, text := range warnings(c.s.b.State.Snapshot()) {
		if !slices.Contains(known, text) {
			out.Warnings = append(out.Warnings, text)
		}
	}
	if j, err := c.job(c.s.b.State.Snapshot()); err == nil {
		out.Warnings = append(out.Warnings, postponedCount(j, req)...)
	}
	return out, nil
}

// postponedCount returns a warning if a request has changed nothing, because its count already waits for a promotion.
func postponedCount(j *state.Job, req *api.ScaleRequest) []string {
	i, err := groupOf(j, req.Target["Group"])
	if err != nil || req.Count == nil || j.Rollout == nil {
		return nil
	}

	name := j.TaskGroups[i].Name
	if r := j.Rollout.Groups[name]; r.Canarying() && r.Count != *req.Count {
		return []string{fmt.Sprintf("group %q keeps a count of %d until its canaries are promoted", name, r.Count)}
	}
	return nil
}

func (c *call) scale(req *api.ScaleRequest) (*api.JobRegisterResponse, error) {
	if err := checkScaleRequest(c.id(), req); err != nil {
		return nil, err
	}
	req.Message = strings.Join(strings.FieldsFunc(req.Message, func(r rune) bool { return !unicode.IsPrint(r) }), " ")
	for try := 1; ; try++ {
		snap := c.s.b.State.Snapshot()
		if first, duplicate := snap.Registered(c.requestID); duplicate {
			return c.registerResponse(first), nil
		}
		j, err := c.job(snap)
		if err != nil {
			return nil, err
		}
		g, err := scaledGroup(j, req)
		if err != nil {
			return nil, err
		}
		if g.Scaling == nil {
			return c.scaleByVersion(req)
		}
		cmd := state.ScaleGroup{
			RequestID: c.requestID, Namespace: j.Namespace, JobID: j.ID, Group: g.Name, From: j.CountInForce(g),
			By: state.ScaledByUser, Message: req.Message, Resume: req.Auto, Time: c.s.b.Now(),
		}
		if req.Count != nil {
			cmd.To = *req.Count
		}
		res, err := propose[state.RegisterJobResult](c, cmd)
		if errors.Is(err, state.ErrIndexMismatch) && try < maxUpdateAttempts {
			continue
		}
		if err != nil {
			return nil, err
		}
		out := c.registerResponse(res)
		out.Reason = "" // it would describe an existing version
		snap = c.s.b.State.Snapshot()
		if j = snap.Job(j.Namespace, j.ID); j != nil && j.Group(g.Name) != nil {
			out.Override = groupScaleStatus(snap, j, j.Group(g.Name), cmd.Time).Override
		}
		return out, nil
	}
}

func checkScaleRequest(id string, req *api.ScaleRequest) error {
	switch {
	case req.Count == nil && !req.Auto:
		return api.NewError(api.CodeInvalid, `send {"Count": 3, "Target": {"Group": "name"}}`, "Count is required")
	case req.Count != nil && req.Auto:
		return api.NewError(api.CodeInvalid, "omit one of them", "Count and Auto are mutually exclusive")
	}
	for key, name := range req.Target {
		switch {
		case key == "Job" && name != id:
			return api.NewError(api.CodeInvalid, "", "job %q in the path does not match Target.Job %q", id, name)
		case key != "Job" && key != "Group":
			return api.NewError(api.CodeInvalid, "specify the task group in Target.Group", "Target has no field %q",
				key)
		}
	}
	return nil
}

// scaledGroup returns the group that a request scales, or why it cannot be scaled that way.
func scaledGroup(j *state.Job, req *api.ScaleRequest) (*state.TaskGroup, error) {
	if want := req.JobModifyIndex; want != 0 && want != j.JobModifyIndex {
		return nil, api.NewError(api.CodeConflict, "read the job again and retry with the new index",
			"job %s is at index %d, not %d", j.ID, j.JobModifyIndex, want)
	}
	if j.Stop {
		return nil, api.NewError(api.CodeConflict, "start it first: "+jobCommand("start", j), "job %s is stopped", j.ID)
	}
	if state.OnEveryNode(j.Type) && !req.Auto && *req.Count > 1 {
		return nil, api.NewError(api.CodeInvalid,
			"use constraints to select its nodes, or stop it: "+jobCommand("stop", j),
			"job %s is a %s job, which runs on every eligible node; its count can only be 0 or 1", j.ID, j.Type)
	}
	i, err := groupOf(j, req.Target["Group"])
	if err != nil {
		return nil, err
	}
	g := &j.TaskGroups[i]
	switch s := g.Scaling; {
	case req.Auto && s != nil && !s.Automatic():
		return nil, api.NewError(api.CodeInvalid, "enable its scaling block: see `drover explain scaling`",
			"group %q of job %s is not scaled automatically", g.Name, j.ID)
	case !req.Auto && s != nil && (*req.Count < s.Min || *req.Count > s.Max):
		return nil, api.NewError(api.CodeInvalid,
			"change min or max in the group's scaling block and run the job again",
			"count %d is outside the scaling bounds of group %q, which are %d to %d", *req.Count, g.Name, s.Min, s.Max)
	}
	return g, nil
}

// scaleByVersion scales a group without a scaling block, whose count is part of the job's version.
func (c *call) scaleByVersion(req *api.ScaleRequest) (*api.JobRegisterResponse, error) {
	count := req.Count
	out, err := c.updateJob(req, func(_ *state.Snapshot, old *state.Job) (*state.Job, error) {
		g, err := scaledGroup(old, req)
		if err != nil {
			return nil, err
		}
		if req.Auto {
			count = new(old.DeclaredCount(g))
		}

		isHeld := old.Rollout.AwaitsBefore() || old.Hold != nil
		if isHeld && *count == g.Count && old.CountInForce(g) != g.Count {
			return nil, api.NewError(api.CodeConflict, "revert the job first",
				"version %d has that count, but keeps %d until its before_deploy command or hook succeeds",
				old.Version, old.CountInForce(g))
		}

		j := specOf(old)
		j.TaskGroups = slices.Clone(j.TaskGroups)
		j.Group(g.Name).Count = *count
		j.Reason = fmt.Sprintf("group %q scaled from %d to %d", g.Name, g.Count, *count)
		return j, nil
	})

	if err == nil && req.Auto {
		out.DeclaredCount = count
	}
	return out, err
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
	return 0, api.NewError(api.CodeInvalid, listing.DidYouMean(wording.Nearest(name, names)),
		"job %s has no task group %q; it has %s", j.ID, name, strings.Join(names, ", "))
}

func readScaleStatus(c *call, snap *state.Snapshot) (*api.JobScaleStatus, error) {
	j, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	out := &api.JobScaleStatus{
		JobID: j.ID, Namespace: j.Namespace, JobCreateIndex: j.CreateIndex, JobModifyIndex: j.JobModifyIndex,
		JobStopped: j.Stop, TaskGroups: map[string]api.GroupScaleStatus{},
	}
	for i := range j.TaskGroups {
		g := &j.TaskGroups[i]
		status := groupScaleStatus(snap, j, g, c.clusterNow(snap))
		if load := c.s.b.ScalingLoad; load != nil && g.Scaling.Automatic() && !j.Stop {
			status.Load = load(j.Namespace, j.ID, g.Name)
		}
		out.TaskGroups[g.Name] = status
	}
	for a := range snap.AllocsByJob(j.Namespace, j.ID) {
		g, exists := out.TaskGroups[a.TaskGroup]
		if !exists || a.TerminalDesired() || !snap.Live(a) {
			continue
		}
		g.Placed++
		if snap.ClientStatus(a) == state.ClientRunning {
			g.Running++
		}
		if snap.Healthy(a) {
			g.Healthy++
		} else if a.Health == state.HealthUnhealthy {
			g.Unhealthy++
		}
		out.TaskGroups[a.TaskGroup] = g
	}
	return out, nil
}

// groupScaleStatus returns the part of a group's status that is stored in the job.
func groupScaleStatus(snap *state.Snapshot, j *state.Job, g *state.TaskGroup, now int64) api.GroupScaleStatus {
	status := api.GroupScaleStatus{
		Desired: j.CountInForce(g), Declared: j.DeclaredCount(g), Scaling: g.Scaling,
		Events: []api.ScalingEvent{},
	}
	if state.OnEveryNode(j.Type) {
		status.Desired = snap.Wanted(j, g)
	}
	scale, scaled := j.Scaled[g.Name]
	if scaled && g.Scaling != nil {
		status.Declared = scale.Declared
	}
	if o := j.ActiveOverride(g.Name, now); o != nil && g.Scaling.Automatic() {
		status.Override = &api.ScalingOverride{Count: o.Count, Ceiling: o.Ceiling, Until: snap.Date(o.Until())}
	}
	for _, e := range scale.Events {
		status.Events = append(status.Events, api.ScalingEvent{
			Count: e.To, PreviousCount: e.From, Message: e.Message, Time: snap.Date(e.Time), CreateIndex: e.Index,
			By: e.By, Actor: e.Actor, Resize: e.Resize,
		})
	}
	for i := range g.Tasks {
		t := &g.Tasks[i]
		for _, p := range t.ScalingPolicies {
			s := api.TaskScaleStatus{Task: t.Name, TaskScaling: p}
			s.Declared, s.Unit = t.Resources.Amount(p.Type)
			s.Current, _ = j.ScaledAmount(g.Name, t, p.Type)
			status.Tasks = append(status.Tasks, s)
		}
	}
	return status
}

func readAdvice(c *call) ([]api.TaskAdvice, error) {
	if c.s.b.Advice == nil {
		return nil, api.NewError(api.CodeUnavailable, "", "this agent cannot read usage history")
	}
	snap, id := c.s.b.State.Snapshot(), c.query.Get("job")
	var jobs []*state.Job
	for j := range c.visibleJobs(snap) {
		if j.ID == id || id == "" && !j.Stop && snap.JobStatus(j) != state.JobStatusDead {
			jobs = append(jobs, j)
		}
	}
	if id != "" && len(jobs) == 0 {
		return nil, errJobNotFound(c.opts.namespace, id)
	}
	c.index = snap.Index()
	return c.s.b.Advice(c.ctx, snap, jobs), nil
}

func protoLoad(c *call, req *api.LoadRequest) (*api.LoadResponse, error) {
	if c.s.b.Load == nil {
		return nil, api.NewError(api.CodeUnavailable, "", "this agent does not run allocations")
	}
	return c.s.b.Load(c.ctx, req)
}

func protoWake(c *call, req *api.WakeRequest) (*api.WakeResponse, error) {
	if c.s.b.Wake == nil {
		return nil, api.NewError(api.CodeUnavailable, "", "this agent does not scale task groups")
	}
	if len(req.Services) > api.MaxWakeServices {
		return nil, api.NewError(api.CodeInvalid, "", "the request has %d services, the limit is %d",
			len(req.Services), api.MaxWakeServices)
	}
	return c.s.b.Wake(c.ctx, req)
}

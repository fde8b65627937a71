package apiserver

import (
	"crypto/rand"
	"errors"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply/plan"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
)

// decidedApply is an apply that nothing refuses so far.
type decidedApply struct {
	cmd    state.ApplyJobs
	notes  []jobNotes
	before *state.Snapshot // with the volumes that the jobs claim

	projects []int             // the positions of the jobs of Compose projects
	views    []*state.PlanView // nil if nothing needed the scheduler
}

// decideApply is the part that an apply and its dry run share. It writes nothing.
func (c *call) decideApply(req *applyEnvelope, dryRun bool) (d decidedApply, err error) {
	if err := c.checkMayClose(req.Allow); err != nil {
		return d, err
	}
	if d.cmd, d.notes, err = c.parseApply(req); err != nil {
		return d, err
	}

	d.before = c.s.b.State.Snapshot()
	for i, a := range d.cmd.Jobs {
		if req.Jobs[i].Project != nil || isProject(d.before, a) {
			d.projects = append(d.projects, i)
		}
	}
	return d, c.schedule(&d, req.Allow, dryRun)
}

// isProject reports whether a job is a Compose project, or replaces one.
func isProject(snap *state.Snapshot, a state.AppliedJob) bool {
	isGiven := a.Release != nil && a.Release.Origin == state.FromCompose
	return isGiven || origin.Record(snap, a.Job, nil).Origin == state.FromCompose
}

// schedule sets d.views, and judges the projects by them. The apply of other jobs does not wait for the scheduler.
func (c *call) schedule(d *decidedApply, allow api.Allow, dryRun bool) (err error) {
	if !dryRun && len(d.projects) == 0 {
		return nil
	}

	for _, a := range d.cmd.Jobs {
		d.before = c.withClaims(d.before, a.Job)
	}
	if d.views, err = c.s.b.Decider.PlanApply(d.before, d.trial(), d.cmd.Time); err != nil {
		return applyError(err)
	}

	for i, view := range d.views {
		c.redactPlan(view)
		if dryRun {
			d.notes[i].volumeNodes = view.NewVolumes
		}
	}
	for _, i := range d.projects {
		if err := c.checkPlacement(d, i, allow, dryRun); err != nil {
			return err
		}
	}
	return nil
}

// checkPlacedAlone judges the edit of a project that is registered without an apply.
func (c *call) checkPlacedAlone(snap *state.Snapshot, a state.AppliedJob, allow api.Allow) ([]string, error) {
	if snap.Job(a.Job.Namespace, a.Job.ID) == nil || !isProject(snap, a) {
		return nil, nil
	}

	d := decidedApply{
		cmd: applyAll(snap, []*state.Job{a.Job}, nil, c.s.b.Now()), notes: make([]jobNotes, 1), before: snap,
		projects: []int{0},
	}
	if err := c.schedule(&d, allow, false); err != nil && d.views != nil { // the registration reports other errors
		return nil, err
	}
	return d.notes[0].warnings, nil
}

// trial returns the command for d.before. Concurrent changes do not fail it, because commitApply handles them.
func (d *decidedApply) trial() state.ApplyJobs {
	cmd := d.cmd
	if cmd.Origins != nil {
		cmd.Origins = new(*cmd.Origins)
		cmd.Origins.Index = d.before.Index()
	}
	return cmd
}

// checkPlacement refuses the project at a position if it does not fit or moves a service, and adds its warnings.
func (c *call) checkPlacement(d *decidedApply, i int, allow api.Allow, dryRun bool) (err error) {
	job, view, notes := d.cmd.Jobs[i].Job, d.views[i], &d.notes[i]
	project := plan.NewProject(d.before, job, len(d.cmd.Stops) > 0)
	if err := project.CheckSplit(); err != nil {
		return err
	}

	// Between a dry run and the apply, the client creates and fills volumes.
	if dryRun {
		notes.volumeNodes, view, err = project.PlaceVolumes(view, func(j *state.Job) (*state.PlanView, error) {
			cmd := d.trial()
			cmd.Jobs = slices.Clone(cmd.Jobs)
			cmd.Jobs[i].Job = j

			views, err := c.s.b.Decider.PlanApply(d.before, cmd, cmd.Time)
			if err != nil {
				return nil, applyError(err)
			}
			return views[i], nil
		})

		// The scheduler places no service on a volume that waits for its files, so only the apply can tell.
		isUnfilled := func(v api.PlannedVolume) bool { return v.Unfilled }
		if err != nil || slices.ContainsFunc(plan.Volumes(d.before, job, nil), isUnfilled) {
			return err
		}
	}

	warnings, err := project.Check(view, allow)
	if !dryRun { // which has the scheduler's explanation
		warnings = append(project.Waiting(view), warnings...)
	}
	notes.warnings = append(notes.warnings, warnings...)
	return err
}

// describe returns the plan of an apply. after has its result.
func (c *call) describe(req *applyEnvelope, d decidedApply, after *state.Snapshot) api.Plan {
	out := api.Plan{Secrets: req.secrets.plan}
	if !req.Allow.ClosedNetworks {
		out.OpenProjects = openProjects(after, jobsOf(d.cmd))
	}

	var routing *state.Routing
	if d.views != nil {
		routing = after.Routing(after.Lent(), c.canSee)
	}

	for i, a := range d.cmd.Jobs {
		next := after.Job(a.Job.Namespace, a.Job.ID)
		services := plan.Services(d.before.Job(a.Job.Namespace, a.Job.ID), next)
		if d.views != nil {
			plan.AddDeployment(services, after, routing, next, d.views[i])
		}
		for k := range services {
			services[k].NewerImage = d.notes[i].newerImages[services[k].Name]
		}

		out.Services = append(out.Services, services...)
		out.Volumes = append(out.Volumes, plan.Volumes(d.before, a.Job, d.notes[i].volumeNodes)...)
		out.Secrets = append(out.Secrets, d.notes[i].secrets...)
	}

	for _, s := range d.cmd.Stops {
		out.Services = append(out.Services, plan.Services(d.before.Job(s.Namespace, s.ID), nil)...)
	}
	return out
}

func planApply(c *call, req *applyEnvelope) (*api.ApplyPlanResponse, error) {
	if req.hasOnlySecrets() {
		secrets, err := c.planOnlySecrets(req)
		return &api.ApplyPlanResponse{Jobs: []api.JobPlanResponse{}, Plan: secrets}, err
	}

	c.index = c.s.b.State.Snapshot().Index()
	d, err := c.decideApply(req, true)
	if err != nil {
		return nil, err
	}

	// An apply gets these answers when it is proposed.
	cmd := d.trial()
	after, err := tryCommand(d.before, cmd)
	err = errs.First(err, c.admitConfined(d.before, cmd), admitGuardedRoutes(d.before, cmd),
		checkRoutes(d.before, cmd, routedJobs(d.before, cmd)))
	if err != nil {
		return nil, applyError(err)
	}

	out := &api.ApplyPlanResponse{Jobs: []api.JobPlanResponse{}, Plan: c.describe(req, d, after)}
	snap := withVariables(d.before, cmd)
	out.Plan.Prerequisites = c.missingFor(snap, req, jobsOf(cmd))
	for i, a := range cmd.Jobs {
		out.Jobs = append(out.Jobs, api.JobPlanResponse{
			PlanView: *d.views[i], Warnings: append(d.notes[i].warnings, c.planWarnings(snap, a.Job)...),
			Pins: d.notes[i].pins, NextRuns: nextRuns(a.Job, c.s.date()),
		})
		c.describePlan(snap, &out.Jobs[i], a)
	}
	return out, nil
}

// repeatApply answers the retry of a committed apply, whose own result has caused refusal. For any other request, it
// returns refusal.
func (c *call) repeatApply(req *applyEnvelope, refusal error) (*api.ApplyResponse, error) {
	index, done := c.s.b.State.Snapshot().Answered(c.requestID)
	if !done || errors.Is(refusal, api.ErrForbidden) {
		return nil, refusal
	}

	var jobs []*state.Job
	for _, a := range req.Jobs {
		job, _, err := c.parseJob(a.Job, "") // authorizes it
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, job)
	}

	c.index = index
	return c.applyResponse(keysOf(jobs), req.Stops...), c.closeProjects(jobs, req.Allow)
}

func keysOf(jobs []*state.Job) (keys []state.JobKey) {
	for _, j := range jobs {
		keys = append(keys, state.JobKey{Namespace: j.Namespace, ID: j.ID})
	}
	return keys
}

// pruneCopies deletes the copies of the projects' files that no stored version mounts. It leaves them to a later apply
// if the caller may not, or if they are in use.
func (c *call) pruneCopies(d decidedApply) {
	index := c.index
	defer func() { c.index = index }()

	for _, i := range d.projects {
		old := d.before.Job(d.cmd.Jobs[i].Job.Namespace, d.cmd.Jobs[i].Job.ID)
		if old == nil || !c.grant.Allows(api.CapVolumeWrite, old.Namespace) {
			continue
		}
		for _, v := range plan.UnusedCopies(c.s.b.State.Snapshot(), old) {
			_, _ = c.commit(state.DeleteVolume{RequestID: rand.Text(), Name: v.Key(), Time: c.s.b.Now()})
		}
	}
}

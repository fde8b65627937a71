package apiserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/apply/jobchange"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/jobspecs/projectnames"
	"github.com/drover-io/drover/state"
)

func jobHandlers() handlers {
	return handlers{
		"job.list":         read(listJobs, watchJobs),
		"job.statuses":     read(listStatuses, watchJobs),
		"job.read":         readCachedObject(readJob, watchJobAndRuns),
		"job.summary":      read(readSummary, watchJobAndRuns),
		"job.allocations":  read(listJobAllocs, watchJob),
		"job.versions":     read(readJobVersions, watchJob),
		"job.why":          read(explainJob, nil),
		"job.plan":         withBody(planJob),
		"job.register":     withBody(registerJob),
		"job.stop":         respond(stopJob),
		"job.start":        respond(startJob),
		"job.scale":        withBody(scaleJob),
		"job.scale-status": read(readScaleStatus, watchJob),
		"advice":           respond(readAdvice),
		"job.revert":       withBody(revertJob),
		"job.update":       withBody(updateImages),
		"job.update.plan":  respond(planImageUpdate),
		"job.pull":         withBody(pullJob),
	}
}

func (c *call) job(snap *state.Snapshot) (*state.Job, error) {
	j := snap.Job(c.opts.namespace, c.id())
	if j == nil {
		return nil, errJobNotFound(c.opts.namespace, c.id())
	}
	return j, nil
}

func errJobNotFound(namespace, id string) *api.Error {
	return api.NewError(api.CodeNotFound, "list them with `drover job status` or GET /v1/jobs",
		"job %s not found in namespace %s", id, namespace)
}

// visibleJobs yields the jobs that match the request's namespace and prefix and that the caller can see.
func (c *call) visibleJobs(snap *state.Snapshot) iter.Seq[*state.Job] {
	return filtered(snap.JobsByPrefix(c.opts.namespace, c.opts.prefix),
		func(j *state.Job) bool { return c.canSee(j.Namespace) })
}

func listJobs(c *call, snap *state.Snapshot) ([]api.JobListItem, error) {
	p := parser{values: c.query}
	items, err := page(c, c.visibleJobs(snap), jobKeyOf, c.jobItem(snap))
	if p.flag("details") {
		c.addJobDetails(snap, items)
	}
	return items, errs.First(err, p.err)
}

func readJob(c *call, snap *state.Snapshot) (*api.JobView, error) {
	j, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	return jobView(snap, j, c.s.date()), nil
}

// registerEnvelope is api.JobRegisterRequest with the job still in JSON.
type registerEnvelope struct {
	Job            json.RawMessage
	EnforceIndex   bool
	JobModifyIndex uint64
	PreserveCounts bool
	Pin            string

	PreserveResources bool

	Submission *state.Submission
	Release    *state.Release
	Stopped    bool
	Allow      api.Allow
}

func registerJob(c *call, req *registerEnvelope) (*api.JobRegisterResponse, error) {
	job, warnings, err := c.parseJob(req.Job, "")
	if err != nil {
		return nil, err
	}
	pins, err := pinImages(c.s.b.State.Snapshot(), job, req.Pin)
	if err != nil {
		return nil, err
	}
	described, err := c.describeJob(job)
	if err != nil {
		return nil, err
	}
	warnings = slices.Concat(warnings, described, apply.KeepPods(c.s.b.State.Snapshot(), job))
	given := appliedJSON{Submission: req.Submission, Release: req.Release}
	release, values, err := c.checkVersion(job, given, req.Allow)
	if err == nil {
		err = c.putValues(values.writes)
	}
	if err != nil {
		return nil, err
	}
	text, extra := storableSubmission(req.Submission)
	req.Submission, req.Release = text, release
	warnings = slices.Concat(warnings, values.warnings, extra)
	if extra, err = c.claimVolumes(job); err != nil {
		return nil, err
	}
	warnings = append(warnings, extra...)
	res, err := c.register(job, req)
	if errors.Is(err, state.ErrLimit) && text != nil { // the job may fit without its source
		req.Submission = nil
		res, err = c.register(job, req)
	}
	if err == nil {
		err = c.closeProjects([]*state.Job{job}, req.Allow)
	}
	if err != nil {
		return nil, err
	}
	out := c.registerResponse(res)
	out.Warnings = append(warnings, c.s.b.Decider.Warnings(c.s.b.State.Snapshot(), job)...)
	out.Pins = pins
	return out, nil
}

// parseJob parses and validates a job. If id is set, it must match the job's ID.
func (c *call) parseJob(raw json.RawMessage, id string) (*state.Job, []string, error) {
	if len(raw) == 0 || string(raw) == "null" {
		return nil, nil, api.NewError(api.CodeInvalid, `send {"Job": {…}}`, "Job is required")
	}
	job, warnings, err := c.s.b.Jobs.ParseJSON(raw)
	if err != nil {
		var e *api.Error
		if errors.As(err, &e) {
			return nil, nil, err
		}
		return nil, nil, api.NewError(api.CodeInvalid, "", "%s", err)
	}
	job = specOf(job) // the request may contain a job that was read from the cluster
	origin.Inherit(job, c.s.b.State.Snapshot().Job(job.Namespace, job.ID))
	if id != "" && id != job.ID {
		return nil, nil, api.NewError(api.CodeInvalid, "", "job %q in the path does not match %q in the request body",
			id, job.ID)
	}
	if err := rejectMultiregion(job); err != nil {
		return nil, nil, err
	}
	if ns := c.query.Get("namespace"); ns != "" && ns != api.AllNamespaces && ns != job.Namespace {
		return nil, nil, api.NewError(api.CodeInvalid, "",
			"namespace %q in the query does not match the job's namespace %q", ns, job.Namespace)
	}
	if err := c.checkNamespace(job.Namespace); err != nil {
		return nil, nil, err
	}
	origin.KeepCompressed(job, c.s.b.State.Snapshot().Job(job.Namespace, job.ID))
	origin.KeepNamedAddresses(job, c.s.b.State.Snapshot().Job(job.Namespace, job.ID), c.s.b.State.Snapshot().Nodes())
	if err := errs.First(c.checkMounts(job), c.checkCSI(job), c.s.b.State.Snapshot().CheckRouters(job)); err != nil {
		return nil, nil, err
	}
	if err := checkOwnImages(c.s.b.State.Snapshot(), job); err != nil {
		return nil, nil, err
	}
	regionWarnings, err := c.checkJobRegion(job)
	if err != nil {
		return nil, nil, err
	}
	warnings = append(warnings, regionWarnings...)
	job.NodePool = c.jobSnapshot().PoolFor(job)
	warnings = append(warnings, reserveMemoryLimits(c.jobSnapshot(), job)...)
	warnings = append(warnings, withoutRunFields(c.s.b.State.Snapshot(), job)...)
	job, warnings, err = c.resolveNetworks(job, warnings)
	if err != nil {
		return nil, nil, err
	}
	snap := c.s.b.State.Snapshot()
	job, renamed := projectnames.Assign(c.jobSnapshot(), job)
	warnings = slices.Concat(warnings, renamed, c.shareWarnings(snap, job), c.supersededWarnings(snap, job))
	keepConfinement(snap, job)
	return job, warnings, errs.First(c.checkConfined(snap, job), c.confineVolumes(snap, job))
}

// rejectMultiregion refuses a job that the CLI has not expanded, because a cluster cannot deploy to other regions.
func rejectMultiregion(job *state.Job) error {
	if job.Multiregion == nil {
		return nil
	}
	return api.NewError(api.CodeInvalid, "submit the file with `drover job run`, which deploys it in each region",
		"job %q has a multiregion block, but a cluster runs jobs only in its own region", job.ID)
}

func stopJob(c *call) (*api.WriteResponse, error) {
	p := parser{values: c.query}
	purge, noDelay := p.flag("purge"), p.flag("no_shutdown_delay")
	if p.err != nil {
		return nil, p.err
	}
	return c.commit(state.StopJob{
		RequestID: c.requestID, Namespace: c.opts.namespace, JobID: c.id(), Purge: purge, Time: c.s.b.Now(),
		NoShutdownDelay: noDelay,
	})
}

// planEnvelope is api.JobPlanRequest with the job still in JSON.
type planEnvelope struct {
	Job   json.RawMessage
	Diff  bool
	Pin   string
	Allow api.Allow
}

func planJob(c *call, req *planEnvelope) (*api.JobPlanResponse, error) {
	job, warnings, err := c.parseJob(req.Job, c.id())
	if err != nil {
		return nil, err
	}
	snap := c.s.b.State.Snapshot()
	c.index = snap.Index()
	if err := snap.CheckNamespace(job); err != nil {
		return nil, err
	}
	cmd := state.RegisterJob{Job: job, Time: c.s.b.Now()}
	if err := errs.First(snap.CheckIngress(job), checkRoutes(snap, cmd, routedJobs(snap, cmd))); err != nil {
		return nil, err
	}
	pins, err := pinImages(snap, job, req.Pin)
	if err != nil {
		return nil, err
	}
	described, err := c.describeJob(job)
	if err != nil {
		return nil, err
	}
	warnings = slices.Concat(warnings, described, apply.KeepPods(snap, job))
	_, values, err := c.checkVersion(job, appliedJSON{}, req.Allow)
	if err != nil {
		return nil, err
	}
	snap = withVariables(snap, state.ApplyJobs{Variables: values.writes})
	warnings = append(warnings, values.warnings...)
	if err := checkKeepsData(snap, cmd); err != nil {
		return nil, err
	}
	claimed := c.withClaims(snap, job)
	if job.RegionalCopy != nil { // a rollout must learn of a refusal before it changes another region
		if err := c.s.checkPlatforms(snap, job); err != nil {
			return nil, err
		}
	}
	stored := snap.Job(job.Namespace, job.ID)
	runsScheduledGroup := stored != nil && stored.ScheduleOf != "" // the plan of a refused change would be empty
	if job.RegionalCopy != nil || runsScheduledGroup {
		if err := claimed.TryRegistrations([]*state.Job{job}, false, cmd.Time)[0]; err != nil {
			return nil, err
		}
	}
	view := c.s.b.Decider.Plan(claimed, job, c.s.b.Now())
	if view == nil {
		return nil, fmt.Errorf("plan job %s: the scheduler returned no plan", job.ID)
	}
	c.redactPlan(view)
	warnings = append(warnings, c.planWarnings(snap, job)...)
	out := &api.JobPlanResponse{PlanView: *view, Warnings: append(warnings, c.s.b.Decider.Warnings(snap, job)...),
		Pins: pins, NextRuns: nextRuns(job, c.s.date())}
	if stored != nil && !view.Changes() {
		out.FinishedAt = snap.Date(snap.JobFinished(stored))
	}
	c.describePlan(snap, out, state.AppliedJob{Job: job})
	return out, nil
}

func listJobAllocs(c *call, snap *state.Snapshot) ([]api.AllocListItem, error) {
	rows := filtered(byAllocID(snap.AllocsByJob(c.opts.namespace, c.id())), c.hasPrefix)
	items, err := page(c, rows, allocKeyOf, c.allocItem(snap))
	if err != nil {
		return nil, err
	}
	if len(items) == 0 && snap.Job(c.opts.namespace, c.id()) == nil {
		return nil, errJobNotFound(c.opts.namespace, c.id())
	}
	return items, nil
}

func readJobVersions(c *call, snap *state.Snapshot) (*api.JobVersionsResponse, error) {
	versions := snap.JobVersions(c.opts.namespace, c.id())
	if len(versions) == 0 {
		return nil, errJobNotFound(c.opts.namespace, c.id())
	}
	if j := snap.Job(c.opts.namespace, c.id()); j != nil && j.Version == versions[0].Version {
		current := *versions[0]
		current.Rollout = j.Rollout
		versions[0] = &current
	}
	base, err := c.diffBase(versions)
	if err != nil {
		return nil, err
	}
	out, items := &api.JobVersionsResponse{}, c.comparableItems(snap, c.opts.namespace)
	for i, v := range versions {
		out.Versions = append(out.Versions, snap.DatedJob(v))
		after, before := withRelease(snap, v), base
		out.Commits = append(out.Commits, after.Commits())

		if base == nil && i+1 < len(versions) {
			before = versions[i+1]
		}
		if before != nil {
			diff, was, is := compareVersions(c.reader(snap), withRelease(snap, before), after)
			out.Diffs = append(out.Diffs, diff)
			out.Settings = append(out.Settings, jobchange.Describe(diff, was, is, items))
		}
	}
	return out, nil
}

func explainJob(c *call, snap *state.Snapshot) (*state.Explanation, error) {
	job, err := c.job(snap)
	if err != nil {
		return nil, err
	}

	var e *state.Explanation
	if decider := &c.s.b.Decider; decider.ExplainTo != nil {
		e = decider.ExplainTo(snap, c.opts.namespace, c.id(), c.canSeeJobs, c.clusterNow(snap))
	} else {
		e = decider.Explain(snap, c.opts.namespace, c.id(), c.clusterNow(snap))
	}
	if e == nil {
		return nil, errJobNotFound(c.opts.namespace, c.id())
	}
	for i := range e.Groups {
		e.Groups[i].RetryAt = snap.Date(e.Groups[i].RetryAt)
	}
	e.Warnings = c.s.b.Decider.Warnings(snap, job)
	return e, nil
}

func listStatuses(c *call, snap *state.Snapshot) ([]api.JobStatusItem, error) {
	return page(c, c.visibleJobs(snap), jobKeyOf, func(j *state.Job) api.JobStatusItem {
		item := api.JobStatusItem{
			Namespace: j.Namespace, ID: j.ID, Name: j.Name, Type: j.Type, NodePool: j.NodePool,
			Datacenters: j.Datacenters, Priority: j.Priority,
			Version: j.Version, Stop: j.Stop, Status: snap.JobStatus(j), SubmitTime: snap.Date(j.SubmitTime),
			ModifyIndex: j.ModifyIndex,
			Allocs:      []api.JobStatusAlloc{},
		}
		for i := range j.TaskGroups {
			if j.StartsRuns() {
				break
			}
			item.GroupCountSum += j.TaskGroups[i].Count
		}
		for a := range snap.AllocsByJob(j.Namespace, j.ID) {
			item.Allocs = append(item.Allocs, api.JobStatusAlloc{
				ID: a.ID, Group: a.TaskGroup, NodeID: a.NodeID, ClientStatus: snap.ClientStatus(a),
				DesiredStatus: a.DesiredStatus, JobVersion: a.JobVersion,
			})
		}
		return item
	})
}

func readSummary(c *call, snap *state.Snapshot) (*api.JobSummary, error) {
	j, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	s := summaryWithCondition(snap, j)
	return &s, nil
}

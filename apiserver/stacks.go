package apiserver

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/images/pinning"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/cause"
)

func stackHandlers() handlers {
	return handlers{
		"job.apply":       withBody(applyJobs),
		"job.apply.plan":  withBody(planApply),
		"job.apply.check": withBody(checkApply),
		"job.inputs":      read(readInputs, nil),
		"stack.list":      read(listStacks, watchStacks),
		"stack.read":      read(readStack, watchStacks),
		"stack.revert":    withBody(revertStack),
		"stack.delete":    withBody(deleteStack),
	}
}

// applyEnvelope is api.ApplyRequest with the jobs still in JSON.
type applyEnvelope struct {
	Jobs             []appliedJSON
	Stops            []state.JobAt
	Pin              string
	Stack            string
	Namespace        string
	StackModifyIndex uint64
	Allow            api.Allow
	Preview          api.ApplyPreview
	Variables        []api.ApplyVariable
	Secrets          []api.ApplySecret
	Git              *api.GitApply
	Manifests        *origin.Manifests

	secrets     boundSecrets
	versions    []*apply.Version // of Jobs
	undescribed []*state.Job     // the conversions among Jobs, if Manifests is missing
	isCheck     bool             // the request is for checkApply
}

// appliedJSON is api.ApplyJob with the job still in JSON.
type appliedJSON struct {
	Job            json.RawMessage
	JobModifyIndex uint64
	Submission     *state.Submission
	Release        *state.Release
	Project        *api.ProjectValues
}

// jobNotes holds the warnings and image pins of one applied job.
type jobNotes struct {
	warnings []string
	pins     []api.ImagePin
	secrets  []api.PlannedSecret

	newerImages map[string]string // by service; see pinning.KeepBuilds
	volumeNodes map[string]string // in a dry run, where new volumes would be
}

func (req *applyEnvelope) hasPreview() bool {
	p := req.Preview
	return p.Stopped || p.Placement || len(p.Namespaces)+len(p.Policies) > 0
}

// parseApply parses and authorizes the jobs of an apply request.
func (c *call) parseApply(req *applyEnvelope) (cmd state.ApplyJobs, notes []jobNotes, err error) {
	if req.hasPreview() {
		return cmd, nil, api.NewError(api.CodeInvalid, "remove it", "Preview is valid only when jobs are checked")
	}

	snap := c.s.b.State.Snapshot()
	cmd = state.ApplyJobs{
		RequestID: c.requestID, Stops: req.Stops, Stack: req.Stack, Time: c.s.b.Now(),
		Namespace: cmp.Or(req.Namespace, api.DefaultNamespace), StackModifyIndex: req.StackModifyIndex,
	}
	if err := c.checkScope(snap, cmd); err != nil {
		return cmd, nil, err
	}
	var size state.ApplySize
	for _, a := range req.Jobs {
		job, warnings, err := c.parseJob(a.Job, "")
		if err == nil {
			given := state.AppliedJob{Job: job, JobModifyIndex: a.JobModifyIndex, Release: a.Release}
			err = errs.First(apply.CheckNew(snap, given, req.Variables), req.attachOrigin(snap, job))
		}
		if err != nil {
			return cmd, nil, err
		}
		if err := size.Add(job); err != nil {
			return cmd, nil, applyError(err)
		}
		kept, err := req.complete(snap, job, a.Submission)
		if err != nil {
			return cmd, nil, err
		}
		if a.Project != nil {
			var pins []api.ImagePin
			pins, kept.newerImages = pinning.KeepBuilds(snap.Job(job.Namespace, job.ID), job, a.Project, req.Pin)
			kept.pins = append(pins, kept.pins...)
		}
		version, keptFiles, err := c.versionOf(snap, job, a, req.Allow)
		if err != nil {
			return cmd, nil, err
		}
		release := version.Release()
		req.versions = append(req.versions, version)
		values, err := c.bindValues(snap, req, a, job, release)
		if err != nil {
			return cmd, nil, err
		}
		cmd.Variables = append(cmd.Variables, values.writes...)

		text, extra := storableSubmission(a.Submission)
		kept.warnings = slices.Concat(warnings, kept.warnings, keptFiles, values.warnings, extra,
			c.s.b.Decider.Warnings(snap, job))
		kept.secrets = values.plan
		cmd.Jobs = append(cmd.Jobs, state.AppliedJob{
			Job: job, JobModifyIndex: a.JobModifyIndex, Submission: text, Release: release,
		})
		notes = append(notes, kept)
	}

	if err := c.completeSet(snap, req, &cmd, notes); err != nil {
		return cmd, nil, err
	}
	apply.ResolveHooks(snap, jobsOf(cmd), req.Stack)

	var warnings map[*state.Job][]string
	if cmd.Origins, warnings, err = c.checkOrigins(snap, req, jobsOf(cmd)); err != nil {
		return cmd, nil, err
	}
	for i, a := range cmd.Jobs {
		dropped, err := req.checkRemovals(snap, i)
		if err := errs.First(err, c.confineVolumes(snap, a.Job)); err != nil { // it may have inherited a count
			return cmd, nil, err
		}
		notes[i].warnings = slices.Concat(notes[i].warnings, warnings[a.Job], dropped)
	}

	if len(notes) > 0 {
		notes[0].warnings = append(notes[0].warnings, apply.AdoptionWarnings(snap, jobsOf(cmd))...)
	}

	if err := checkKeepsData(snap, cmd); err != nil { // also for a plan, which is not admitted
		return cmd, nil, err
	}
	secrets, err := c.sealApplied(snap, req.Variables)
	cmd.Variables = append(cmd.Variables, secrets...)
	return cmd, notes, err
}

// checkTouchedNamespaces authorizes the namespaces of a command's stops and of its stack.
func (c *call) checkTouchedNamespaces(cmd state.ApplyJobs) error {
	for _, s := range cmd.Stops {
		if err := c.checkNamespace(s.Namespace); err != nil {
			return err
		}
	}
	if cmd.Stack != "" {
		return c.checkNamespace(cmd.Namespace)
	}
	return nil
}

func applyJobs(c *call, req *applyEnvelope) (*api.ApplyResponse, error) {
	if req.hasOnlySecrets() {
		return c.applyOnlySecrets(req)
	}

	d, err := c.decideApply(req, false)
	if err != nil {
		return c.repeatApply(req, err)
	}

	cmd, notes := d.cmd, d.notes
	if cmd.Source, err = c.sourceApply(cmd); err != nil {
		return nil, err
	}
	var missing []state.Prerequisite
	if req.Manifests != nil || slices.ContainsFunc(req.Jobs, func(a appliedJSON) bool { return a.Project != nil }) {
		missing = c.missingFor(withVariables(c.s.b.State.Snapshot(), cmd), req, jobsOf(cmd))
	}
	if err := c.checkBeforeClaims(cmd); err != nil {
		return nil, applyError(err)
	}
	for i, a := range cmd.Jobs {
		claimed, err := c.claimVolumes(a.Job)
		if err != nil {
			return nil, err
		}
		notes[i].warnings = append(notes[i].warnings, claimed...)
	}
	if err = c.commitApply(req, cmd); errors.Is(err, state.ErrLimit) { // the jobs may fit without their sources
		for i := range cmd.Jobs {
			cmd.Jobs[i].Submission = nil
		}
		err = c.commitApply(req, cmd)
	}
	if err != nil {
		return nil, applyError(err)
	}
	if err := c.closeProjects(jobsOf(cmd), req.Allow); err != nil {
		return nil, err
	}

	out := c.applyResponse(keysOf(jobsOf(cmd)), cmd.Stops...)
	out.Plan = c.describe(req, d, c.s.b.State.Snapshot())
	out.Plan.Prerequisites = missing
	c.pruneValues(cmd)
	c.pruneCopies(d)
	for i := range out.Jobs {
		out.Jobs[i].Warnings, out.Jobs[i].Pins = notes[i].warnings, notes[i].pins
	}
	if cmd.Source == nil && len(out.Jobs) > 0 {
		overridden := overrideWarnings(c.s.b.State.Snapshot(), keysOf(jobsOf(cmd)))
		out.Jobs[0].Warnings = append(out.Jobs[0].Warnings, overridden...)
	}
	return out, nil
}

// checkBeforeClaims tries a command in a private snapshot if its jobs claim volumes. The claims are separate writes,
// which a refused apply must not leave behind.
func (c *call) checkBeforeClaims(cmd state.ApplyJobs) error {
	snap := c.s.b.State.Snapshot()
	claimed := snap
	for _, a := range cmd.Jobs {
		claimed = c.withClaims(claimed, a.Job)
	}
	if claimed == snap {
		return nil
	}

	cmd.Origins = nil // commitApply handles concurrent changes
	_, err := tryCommand(claimed, cmd)
	return err
}

// tryCommand applies a command to a private snapshot.
func tryCommand(snap *state.Snapshot, cmd state.Command) (*state.Snapshot, error) {
	next, result := snap.With(snap.Index()+1, snap.LeadTerm(), cmd)
	err, _ := result.(error)
	return next, err
}

// applyError adds a hint to the errors for concurrently changed jobs and for too many jobs.
func applyError(err error) error {
	switch {
	case errors.Is(err, state.ErrIndexMismatch):
		return withCause(cause.IndexMismatch,
			api.NewError(api.CodeConflict, "review what changed, then apply again", "%s", trimErrorKind(err)))
	case errors.Is(err, state.ErrLimit):
		return api.NewError(api.CodeTooLarge, "apply the jobs in several batches", "%s",
			strings.TrimSuffix(err.Error(), ": "+state.ErrLimit.Error()))
	}
	return err
}

// applyResponse describes what the write at c.index did to jobs.
func (c *call) applyResponse(jobs []state.JobKey, stops ...state.JobAt) *api.ApplyResponse {
	snap := c.s.b.State.Snapshot()
	out := &api.ApplyResponse{Jobs: []api.JobRegisterResponse{}, Stopped: []state.JobKey{}, Index: c.index,
		RequestID: c.requestID}
	for _, k := range jobs {
		res := state.RegisterJobResult{Namespace: k.Namespace, JobID: k.ID}
		if j := snap.Job(k.Namespace, k.ID); j != nil { // unless it has been purged since
			res.Version = j.Version
			res.JobModifyIndex = j.JobModifyIndex
			v := snap.JobVersion(k.Namespace, k.ID, j.Version)
			res.Changed = v != nil && v.JobModifyIndex == c.index
		}
		out.Jobs = append(out.Jobs, *c.registerResponse(res))
	}
	for _, s := range stops {
		out.Stopped = append(out.Stopped, state.JobKey{Namespace: s.Namespace, ID: s.ID})
	}
	return out
}

// caveats returns the warnings that only a plan shows.
func (c *call) caveats(snap *state.Snapshot, job *state.Job) []string {
	if c.s.b.Decider.Caveats == nil {
		return nil
	}
	return c.s.b.Decider.Caveats(snap, job)
}

// applyAll returns a command that applies jobs over their stored versions.
func applyAll(snap *state.Snapshot, jobs []*state.Job, stops []state.JobAt, now int64) state.ApplyJobs {
	all := state.ApplyJobs{Stops: stops, Time: now}
	for _, job := range jobs {
		a := state.AppliedJob{Job: job}
		if old := snap.Job(job.Namespace, job.ID); old != nil {
			a.JobModifyIndex = old.JobModifyIndex
		}
		all.Jobs = append(all.Jobs, a)
	}
	return all
}

// rejections returns for each job why applying all of them would be refused, or nil. If they cannot be applied
// together, it registers them one by one, so that a rejected job does not hide the others.
func rejections(snap *state.Snapshot, jobs []*state.Job, stops []state.JobAt, now int64) []error {
	if _, err := tryCommand(snap, applyAll(snap, jobs, stops, now)); err == nil {
		return make([]error, len(jobs))
	}

	snap, _ = tryCommand(snap, state.ApplyJobs{Stops: stops, Time: now}) // the plan reports rejected stops
	return snap.TryRegistrations(jobs, false, now)
}

// maxInvalidTime limits the time that checkApply spends on invalid jobs, which state.ApplySize cannot count.
const maxInvalidTime = 600 * time.Millisecond

// checkApply reports the jobs that would be rejected, and what the cluster lacks for the others.
func checkApply(c *call, req *applyEnvelope) (*api.ApplyCheckResponse, error) {
	snap := c.s.b.State.Snapshot()
	c.index = snap.Index()
	out := &api.ApplyCheckResponse{Errors: make([]string, len(req.Jobs)), Prerequisites: []state.Prerequisite{}}
	if err := c.checkTouchedNamespaces(state.ApplyJobs{Stops: req.Stops}); err != nil {
		return nil, err
	}

	if err := c.bindSecrets(snap, req); err != nil {
		return nil, err
	}
	snap = withVariables(c.s.b.State.Snapshot(), state.ApplyJobs{Variables: req.secrets.writes, Time: c.s.b.Now()})

	snap, err := c.previewNamespaces(snap, req)
	if err == nil {
		snap, err = c.previewPolicies(snap, req.Preview.Policies)
	}
	if err != nil {
		return nil, err
	}

	var parsed, accepted []*state.Job
	var positions []int // in req.Jobs
	var size state.ApplySize
	var invalidTime time.Duration
	next := snap
	for i, a := range req.Jobs {
		if invalidTime > maxInvalidTime {
			return nil, api.NewError(api.CodeTooLarge, "check the jobs in several batches", "too many jobs are invalid")
		}
		start := time.Now()
		job, _, err := c.parseJob(a.Job, "")
		if err == nil {
			err = req.attachOrigin(snap, job)
		}
		if errors.Is(err, api.ErrForbidden) {
			return nil, err
		}
		if err != nil {
			out.Errors[i] = err.Error()
			invalidTime += time.Since(start)
			continue
		}
		if err := size.Add(job); err != nil {
			return nil, applyError(err)
		}
		if pool := state.PoolOf(job.NodePool); next.NodePool(pool) == nil { // reported as a prerequisite
			next, _ = next.With(next.Index()+1, next.LeadTerm(),
				state.UpsertNodePool{Pool: &state.NodePool{Name: pool}, Time: c.s.b.Now()})
		}
		parsed, positions = append(parsed, job), append(positions, i)
	}

	if err := c.checkConversions(snap, req, parsed, positions); err != nil {
		return nil, err
	}

	var rejected []error
	if req.Preview.Stopped {
		rejected = c.stoppedRejections(next, parsed)
	} else {
		rejected = rejections(next, parsed, req.Stops, c.s.b.Now())
	}
	for i, err := range rejected {
		if err != nil {
			out.Errors[positions[i]] = trimErrorKind(err)
		} else {
			accepted = append(accepted, parsed[i])
		}
	}

	missing := c.missingFor(snap, req, accepted)
	if req.Preview.Placement && len(accepted) > 0 {
		missing = append(missing, c.unplaced(next, accepted, missing)...)
	}
	out.Prerequisites = append(out.Prerequisites, missing...)
	return out, nil
}

// readableItemNames returns the sorted names of a variable's items, or nil if the caller cannot read the variable.
func (c *call) readableItemNames(snap *state.Snapshot, v *state.Variable) []string {
	if !c.grant.Variable(v.Namespace, v.Path, state.VariableRead) {
		return nil
	}
	plain, err := c.s.decryptVariable(snap, v)
	if err != nil { // drover health reports variables that cannot be decrypted
		return nil
	}
	return slices.Sorted(maps.Keys(plain.Items))
}

func errStackNotFound(namespace, name string) *api.Error {
	return api.NewError(api.CodeNotFound, "list them with `drover stack list` or GET /v1/stacks",
		"stack %s not found in namespace %s", name, namespace)
}

func readStack(c *call, snap *state.Snapshot) (*api.StackView, error) {
	k := snap.Stack(c.opts.namespace, c.id())
	if k == nil {
		return nil, errStackNotFound(c.opts.namespace, c.id())
	}
	out := &api.StackView{Namespace: k.Namespace, Name: k.Name, Jobs: []api.JobListItem{},
		Versions: slices.Clone(k.Versions), CreateIndex: k.CreateIndex, ModifyIndex: k.ModifyIndex,
		Source: c.sourceView(snap)}
	for i := range out.Versions {
		out.Versions[i].Time = snap.Date(out.Versions[i].Time)
	}
	item := c.jobItem(snap)
	for j := range snap.JobsOfStack(k.Namespace, k.Name) {
		out.Jobs = append(out.Jobs, item(j))
	}
	return out, nil
}

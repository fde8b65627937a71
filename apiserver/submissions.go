package apiserver

import (
	"cmp"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/api/deploy"
	"github.com/drover-io/drover/apply"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/jobspecs/origin"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/state/feature"
)

func submissionHandlers() handlers {
	return handlers{
		"job.submission": read(readSubmission, watchJob),
		"job.parse":      withBody(parseJobFile),
		"job.convert":    withBody(convertCompose),
		"job.generate":   withBody(generateJob),
		"job.setting":    withBody(changeSetting),
	}
}

func readSubmission(c *call, snap *state.Snapshot) (*api.JobSubmission, error) {
	j, err := c.job(snap)
	if err != nil {
		return nil, err
	}
	version := j.Version
	if c.query.Has("version") {
		p := parser{values: c.query}
		version = p.uint("version")
		if p.err != nil {
			return nil, p.err
		}
	}
	if r := c.reader(snap); r.Hides(j) || r.Hides(snap.JobVersion(j.Namespace, j.ID, version)) {
		return nil, api.NewError(api.CodeForbidden, "read the job without its values: "+jobCommand("inspect", j),
			"permission denied: the file of job %s can contain passwords, so reading it requires %s", j.ID,
			api.CapReadPasswords)
	}

	text := snap.Submission(j.Namespace, j.ID, version)
	if text == nil {
		return nil, api.NewError(api.CodeNotFound, "read the job as JSON: "+jobCommand("inspect", j),
			"no job file is stored with version %d of job %s", version, j.ID)
	}
	return &api.JobSubmission{Version: version, Submission: *text}, nil
}

// versionOf returns a submitted job with its record, and adds to a Compose project what its checkout lacks.
func (c *call) versionOf(snap *state.Snapshot, job *state.Job, a appliedJSON, allow api.Allow) (
	v *apply.Version, warnings []string, err error,
) {
	isBare := a.Release == nil && job.Origin == nil && a.Submission == nil && snap.Job(job.Namespace, job.ID) == nil
	v = &apply.Version{
		Job: job, Record: origin.Record(snap, job, a.Release), Project: a.Project,
		Author: c.author(), Allow: allow,
		IsRecorded:  !isBare && snap.Level() >= feature.ReleaseRecords,
		IsInherited: a.Release == nil || a.Release.Origin == "",
	}
	if problem := v.Record.Check(); problem != "" && v.IsRecorded {
		return nil, nil, api.NewError(api.CodeInvalid, "correct or omit it", "the Release of job %q is invalid: %s",
			job.ID, problem)
	}

	warnings, err = v.ContinueProject(snap)
	return v, warnings, err
}

// checkVersion treats a job that is submitted alone as an apply does. release is nil if none is to be stored.
func (c *call) checkVersion(job *state.Job, a appliedJSON, allow api.Allow) (
	release *state.Release, values boundValues, err error,
) {
	snap := c.s.b.State.Snapshot()
	v, kept, err := c.versionOf(snap, job, a, allow)
	if err := errs.First(err, c.checkMayClose(allow)); err != nil {
		return nil, values, err
	}
	if values, err = c.keepEnvChanges(snap, job, a.Submission, v.Release()); err != nil {
		return nil, values, err
	}

	dropped, err := v.CheckRemovals(snap)
	if err != nil {
		return nil, values, err
	}

	alone := state.AppliedJob{Job: job, Submission: a.Submission, Release: v.Release()}
	moved, err := c.checkPlacedAlone(withVariables(snap, state.ApplyJobs{Variables: values.writes}), alone, allow)
	values.warnings = slices.Concat(kept, values.warnings, dropped, moved)
	return v.Release(), values, err
}

// storableSubmission returns the job file to store with a job, or a warning if it cannot be stored. A problem with the
// file never fails the job.
func storableSubmission(text *state.Submission) (*state.Submission, []string) {
	if text == nil || text.Source == "" {
		return nil, nil
	}
	if text.Format == "" {
		text.Format = state.FormatHCL
	}
	if problem := text.Check(); problem != "" {
		return nil, []string{"the job file is not stored: " + problem}
	}
	return text, nil
}

func parseJobFile(c *call, req *api.JobParseRequest) (*api.JobParseResponse, error) {
	if c.s.b.ParseFile == nil {
		return nil, api.NewError(api.CodeUnavailable, "run `drover job run --output` for a job's JSON",
			"this agent does not parse job files")
	}
	if strings.TrimSpace(req.JobHCL) == "" {
		return nil, api.NewError(api.CodeInvalid, `send {"JobHCL": "job \"web\" { … }"}`, "the job file is empty")
	}
	job, notes, err := c.s.b.ParseFile(c.ctx, req.JobHCL, req.Variables)
	if err != nil {
		return nil, err
	}
	if job == nil {
		return nil, jobFileError(notes)
	}
	if err := rejectMultiregion(job); err != nil {
		return nil, err
	}
	if job.Namespace == api.DefaultNamespace { // the file sets the default namespace or none
		job.Namespace = c.opts.namespace
	}
	out := &api.JobParseResponse{Job: job, Warnings: notes}
	extra, err := c.resolveJobImages(job, cmp.Or(req.Pin, api.PinOff))
	out.Warnings = append(out.Warnings, extra...)
	return out, err
}

func convertCompose(c *call, req *api.JobConvertRequest) (*api.JobConvertResponse, error) {
	if c.s.b.ConvertCompose == nil {
		return nil, api.NewError(api.CodeUnavailable, "run `drover convert`",
			"this agent does not convert Compose files")
	}
	if req.Compose != "" && req.Manifests != "" {
		return nil, api.NewError(api.CodeInvalid, "send one of them", "both Compose and Manifests are set")
	}

	req.Namespace = cmp.Or(req.Namespace, c.opts.namespace)
	out, err := c.s.b.ConvertCompose(c.ctx, req)
	if err != nil || !c.canSeeJobs(req.Namespace) {
		return out, err
	}
	return out, apply.CheckStandalone(c.s.b.State.Snapshot(), req.Namespace, out.Name)
}

// generateJob applies settings to a job. It pins the image only in an existing job: forms preview new jobs while the
// user types, and parse the final file.
func generateJob(c *call, req *deploy.JobGenerateRequest) (*deploy.JobGenerateResponse, error) {
	if c.s.b.GenerateJob == nil {
		return nil, api.NewError(api.CodeUnavailable, "run `drover deploy`", "this agent does not generate job files")
	}

	req.Namespace = cmp.Or(req.Namespace, c.opts.namespace)
	req.Unpooled = c.isUnpooled(req)
	out, err := c.s.b.GenerateJob(c.ctx, req)
	if err != nil || req.Job == nil || req.Settings.Image == "" || req.Change != nil {
		return out, err
	}

	notes, err := c.resolveJobImages(out.ChangedTask(), cmp.Or(req.Pin, api.PinAuto))
	for _, n := range notes {
		out.Warnings = append(out.Warnings, n.Message)
	}
	return out, err
}

// isUnpooled reports whether the volume that a request adds exists, and is not a pool volume.
func (c *call) isUnpooled(req *deploy.JobGenerateRequest) bool {
	namespace := req.Namespace
	if req.Job != nil {
		namespace = cmp.Or(req.Job.Namespace, namespace)
	}
	if req.Settings.Volume == "" || !c.grant.Allows(api.CapParseJob, namespace) {
		return false
	}

	snap := c.s.b.State.Snapshot()
	key := snap.VolumeKey(namespace, req.VolumeName(), false)
	v := snap.Volume(key)
	return snap.VolumeExists(key) && (v == nil || v.Pool == nil)
}

// jobFileError returns the API error for a job file with errors.
func jobFileError(notes []api.TextNote) *api.Error {
	e := api.NewError(api.CodeInvalid, "", "the job file has an unknown error")
	if len(notes) > 0 {
		n := notes[0]
		e = api.NewError(api.CodeInvalid, n.Detail, "%s:%d:%d: %s", n.Text, n.Line, n.Column, n.Message)
	}
	e.Notes = notes
	return e
}

// resolveJobImages pins a job's image tags to the digests that this agent resolves, and returns a note for each tag
// that stays unpinned.
func (c *call) resolveJobImages(job *state.Job, mode string) (notes []api.TextNote, err error) {
	if mode == api.PinOff || c.s.b.ResolveImages == nil {
		return nil, nil
	}
	if mode == api.PinKeep {
		return nil, api.NewError(api.CodeInvalid, "omit it here, and set it when you pin or register the job",
			"Pin %q needs the stored job, which this route does not read", mode)
	}

	queries := api.ImageQuestions(job)
	if len(queries) == 0 {
		return nil, nil
	}
	results, err := c.resolveQuestions(queries)
	if err != nil {
		return nil, err
	}
	for _, x := range results {
		switch {
		case x.Digest != "":
		case mode == api.PinRequired:
			return nil, api.NewError(api.CodeInvalid, "import the image, refer to it by digest, or keep its tag",
				"cannot resolve the digest of image %s: %s", x.Image, x.Error)
		default:
			notes = append(notes, api.TextNote{Text: api.SourceText, Line: 1, Column: 1,
				Message: "image " + x.Image + " is not pinned, cannot resolve its digest: " + x.Error})
		}
	}
	api.PinAnswers(job, results)
	return notes, nil
}

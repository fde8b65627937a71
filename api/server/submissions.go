package server

import (
	"cmp"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func submissionHandlers() handlers {
	return handlers{
		"job.submission": read(readSubmission, watchJob),
		"job.parse":      take(parseJobFile),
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
	text := snap.Submission(j.Namespace, j.ID, version)
	if text == nil {
		return nil, api.NewError(api.CodeNotFound, "read the job as JSON: `drover job inspect "+j.ID+"`",
			"no text is stored with version %d of job %s", version, j.ID)
	}
	return &api.JobSubmission{Version: version, Submission: *text}, nil
}

// keepable is the text that came with a job, or why it is not kept: that never hinders the job.
func keepable(text *state.Submission) (*state.Submission, []string) {
	if text == nil || text.Source == "" {
		return nil, nil
	}
	if text.Format == "" {
		text.Format = state.FormatHCL
	}
	if problem := text.Check(); problem != "" {
		return nil, []string{"the text of the job file is not stored: " + problem}
	}
	return text, nil
}

func parseJobFile(c *call, req *api.JobParseRequest) (*api.JobParseResponse, error) {
	if c.s.b.ParseFile == nil {
		return nil, api.NewError(api.CodeUnavailable, "run `drover job run --output` for a job's JSON",
			"this agent does not parse job files")
	}
	if strings.TrimSpace(req.JobHCL) == "" {
		return nil, api.NewError(api.CodeInvalid, `send {"JobHCL": "job \"web\" { … }"}`, "there is no job file")
	}
	job, notes, err := c.s.b.ParseFile(c.ctx, req.JobHCL, req.Variables)
	if err != nil {
		return nil, err
	}
	if job == nil {
		return nil, textError(notes)
	}
	if job.Namespace == api.DefaultNamespace { // what the file says, or does not say
		job.Namespace = c.opts.namespace
	}
	out := &api.JobParseResponse{Job: job, Warnings: notes}
	more, err := c.resolve(job, cmp.Or(req.Pin, api.PinOff))
	out.Warnings = append(out.Warnings, more...)
	return out, err
}

// textError is the answer about a text with errors.
func textError(notes []api.TextNote) *api.Error {
	e := api.NewError(api.CodeInvalid, "", "the job file has an error that nobody can name")
	if len(notes) > 0 {
		n := notes[0]
		e = api.NewError(api.CodeInvalid, n.Detail, "%s:%d:%d: %s", n.Text, n.Line, n.Column, n.Message)
	}
	e.Notes = notes
	return e
}

// resolve pins the image tags of a job to the digests that this agent finds out, and says which stay.
func (c *call) resolve(job *state.Job, mode string) (notes []api.TextNote, err error) {
	if mode == api.PinOff || c.s.b.ResolveImages == nil {
		return nil, nil
	}
	questions := api.ImageQuestions(job)
	if len(questions) == 0 {
		return nil, nil
	}
	answers := c.s.b.ResolveImages(c.ctx, questions)
	for _, x := range answers {
		switch {
		case x.Digest != "":
		case mode == api.PinRequired:
			return nil, api.NewError(api.CodeInvalid, "import it, name it by digest, or keep its tag",
				"cannot resolve the digest of image %s: %s", x.Image, x.Error)
		default:
			notes = append(notes, api.TextNote{Text: api.SourceText, Line: 1, Column: 1,
				Message: "image " + x.Image + " is not pinned, cannot resolve its digest: " + x.Error})
		}
	}
	api.PinAnswers(job, answers)
	return notes, nil
}
